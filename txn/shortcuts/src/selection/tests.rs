//! Tests of the syntax of selections, and of mixtures.

use super::*;

#[test]
fn later_items_override_earlier_ones() {
    let selection: Selection = "write-spill=off, forced, point-read=off".parse().unwrap();

    assert_eq!(selection.mode(Shortcut::WriteSpill), Mode::Forced);
    assert_eq!(selection.mode(Shortcut::PointRead), Mode::Off);
    assert_eq!("".parse(), Ok(Selection::DEFAULT));
}

#[test]
fn mistakes_are_named() {
    for (text, mistake) in
        [("force", "force"), ("seed=x", "x"), ("pointread=off", "pointread"), ("point-read=on", "on")]
    {
        assert!(text.parse::<Selection>().unwrap_err().contains(&format!("\"{mistake}\"")), "{text}");
    }
}

#[test]
fn mixtures_force_each_shortcut_while_each_other_is_off() {
    let mixtures = Vec::from_iter((0..200).map(Selection::mixture));
    for &forced in Shortcut::ALL {
        for &off in Shortcut::ALL.iter().filter(|other| **other != forced) {
            let separates =
                |mixture: &Selection| (mixture.mode(forced), mixture.mode(off)) == (Mode::Forced, Mode::Off);
            assert!(mixtures.iter().any(separates), "{forced:?}, {off:?}");
        }
    }
}
