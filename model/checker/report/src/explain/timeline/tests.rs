//! Tests of the timeline in a failure report.

use super::*;
use schism_core::schedule::Schedule;
use schism_history::spec::kv::Op;
use schism_history::time::Time;

#[test]
fn columns_fit_their_texts_and_the_widest_shrinks_first() {
    assert_eq!(fit_columns(vec![10, 20, 10], 70), [18, 20, 18]);
    assert_eq!(fit_columns(vec![10, 11, 4], 34), [12, 11, 11]);
    assert_eq!(fit_columns(vec![10, 60, 30], 70), [10, 30, 30]);
    assert_eq!(fit_columns(vec![30, 30], 50), [29, 21]);
    assert_eq!(fit_columns(vec![9, 9], 10), [9, 9]);
}

fn fact(ms: u64, node: u32, worth: RowPriority) -> TimelineRow {
    let at = Moment { order: ms, time: Time::millis(ms) };
    let lane = TimelineColumn::Node(NodeId(node));
    TimelineRow { kind: RowKind::Fact, ..TimelineRow::cell(at, worth, lane, format!("at {ms}")) }
}

#[test]
fn facts_of_several_nodes_at_one_time_share_a_row() {
    let worth = RowPriority::Detail;
    let rows = join_rows(vec![fact(1, 2, worth), fact(1, 1, worth), fact(1, 1, worth)]);
    assert_eq!(rows.len(), 2);
    let lanes: Vec<TimelineColumn> = rows[0].cells().iter().map(|cell| cell.column).collect();
    assert_eq!(lanes, [TimelineColumn::Node(NodeId(1)), TimelineColumn::Node(NodeId(2))]);
}

#[test]
fn the_least_important_rows_are_dropped_first_and_important_ones_leave_a_gap() {
    let worths = [
        RowPriority::Essential,
        RowPriority::Detail,
        RowPriority::Essential,
        RowPriority::Essential,
        RowPriority::Failure,
    ];
    let rows = || worths.iter().zip(1..).map(|(worth, ms)| fact(ms, 1, *worth)).collect();
    let mut one: Vec<TimelineRow> = rows();
    assert!(drop_rows(&mut one, 1));
    assert_eq!(one.iter().map(|row| row.at.order).collect::<Vec<_>>(), [1, 3, 4, 5]);
    let mut two: Vec<TimelineRow> = rows();
    assert!(drop_rows(&mut two, 2));
    assert_eq!(two[1].shape, RowShape::Gap);
    assert!(!drop_rows(&mut vec![fact(1, 1, RowPriority::Failure)], 1));
}

#[test]
fn a_few_faults_outlast_the_requests_around_them() {
    let kept_steps = |faults: usize| {
        let puts = "; @+1ms c0 -> n1 put k1 1".repeat(15);
        let text = format!("nodes 1{puts}{}{puts}", "; @+1ms crash n1".repeat(faults));
        let steps = text.parse::<Schedule<Op>>().expect("it is valid").steps;
        let row = |(step, ms): (usize, u64)| TimelineRow {
            step: Some(step),
            ..fact(ms, 1, RowPriority::Essential)
        };
        let mut rows = Vec::from_iter((0..steps.len()).zip(1..).map(row));
        keep_fault_rows(&steps, &[], &mut rows);
        drop_rows(&mut rows, steps.len());
        Vec::from_iter(rows.iter().filter_map(|row| row.step))
    };
    assert_eq!(kept_steps(2), [15, 16]);
    assert!(kept_steps(200).is_empty());
}
