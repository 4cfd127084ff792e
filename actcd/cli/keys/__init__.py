"""Many keys at once, for `export`, `import` and `archive restore-keys`: files of keys, plans, and their writes."""
