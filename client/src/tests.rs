//! Keeps the example in the project's README compiled, through its copy in this crate's README.

#[test]
fn rust_examples_of_the_project_readme_are_in_the_client_readme() {
    for rest in include_str!("../../README.md").split("```rust").skip(1) {
        let (example, _) = rest.split_once("```").expect("a closing fence");
        let is_copied = include_str!("../README.md").contains(example);
        assert!(is_copied, "copy this to client/README.md:\n{example}");
    }
}
