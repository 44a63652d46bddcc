//! Tests of parsing metrics and limits.

use super::*;

#[test]
fn limits_are_printed_as_they_are_parsed() {
    for text in [
        "latency.p50=20ms",
        "latency.p99.9=1500us",
        "latency.max=2s",
        "recovery=1s",
        "outage=250ms",
        "rpo=0",
        "leaderless=500ms",
        "leaderless.share=12.5%",
        "refused=0%",
        "unknown=7%",
        "stability=95%",
    ] {
        let limit: MetricLimit = text.parse().expect(text);
        assert_eq!(limit.to_string(), text);
        assert_eq!(limit.to_string().parse(), Ok(limit));
    }
    assert_eq!("latency.p100=1s".parse(), "latency.max=1s".parse::<MetricLimit>());
    assert_eq!("rto=3s".parse(), "outage=3s".parse::<MetricLimit>());
    let built = MetricLimit::new(Metric::Refused, 0.05).expect("it is a share");
    assert_eq!(built, "refused=5%".parse().expect("it is a limit"));
}

#[test]
fn invalid_limits_are_rejected_with_a_hint() {
    for (text, complaint) in [
        ("latency.p99", "expected a metric and its limit"),
        ("latency=1s", "known metrics are latency.p99"),
        ("latency.pinf=1s", "unknown metric `latency.pinf`"),
        ("latency.p0=1s", "there is no percentile 0"),
        ("latency.p101=1s", "there is no percentile 101"),
        ("latency.p99=5%", "latency.p99 is a time"),
        ("latency.p99=5", "needs a unit"),
        ("refused=1s", "refused is a share"),
        ("rpo=1s", "rpo is a number of writes"),
        ("rpo=1%", "rpo is a number of writes"),
        ("rto=10", "needs a unit"),
        ("refused=101%", "refused is a share"),
        ("refused=-1%", "expected a share such as 5%"),
        ("unknown=%", "expected a share such as 5%"),
    ] {
        let error = text.parse::<MetricLimit>().expect_err(text).to_string();
        assert!(error.contains(complaint), "{text}: {error}");
    }
}
