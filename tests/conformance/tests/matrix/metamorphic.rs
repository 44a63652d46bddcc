//! Renaming or reordering roles, keys and files, or adding an idle role or a test that always passes, changes no verdict.

use super::rows::ROWS;
use super::target_file::{Layout, run};
use super::{Mode, Way};
use schism::Seed;
use schism::seed::Draws;
use schism_test_scale::by_scale;

fn pick<T: Copy>(draws: &mut Draws, choices: &[T]) -> T {
    *draws.pick(choices).unwrap()
}

fn draw_layout(draws: &mut Draws) -> Layout {
    let role = pick(draws, &[None, Some("db"), Some("my-store"), Some("accounts")]);
    let idle_roles = [["cache", "zone"], ["api", "web"]]
        .map(|[early, late]| role.and(pick(draws, &[None, Some(early), Some(late)])));
    let tests = ["first_ok", "anytime_ok", "parallel_driver_ok", "eventually_ok", "finally_ok"];
    Layout {
        file: pick(draws, &["a.toml", "./redis.toml", "my targets/größe.toml"]),
        role,
        idle_roles,
        idle_test: draws.chance(2, 3).then(|| pick(draws, &tests)),
        key_offset: pick(draws, &[0, 4, 40]),
        reverses_lines: draws.chance(1, 2),
        extends: draws.chance(1, 2),
    }
}

#[test]
fn the_layout_of_a_target_changes_no_verdict() {
    let mut wrong = Vec::new();
    for seed in 0..by_scale(1, 3, 20) {
        for row in ROWS.iter().step_by(by_scale(4, 1, 1)) {
            let draws = &mut Seed(seed).fork_by_hash(row.title).draws();
            let way =
                pick(draws, &[Way::BuiltInClient, Way::ClientCommand, Way::Judge, Way::Tests]);
            let layout = draw_layout(draws);
            let Some(expected) = row.expected_in(way) else { continue };
            let outcome = run(row, way, Mode::Replay, &layout);
            if !outcome.meets(expected) {
                println!("wrong layout: {}, {way:?}, {layout:?}\n{}", row.title, outcome.report);
                wrong.push((seed, row.title));
            }
        }
    }
    assert_eq!(wrong, []);
}
