"""The store's keys in memory: which keys are live, and which were live at earlier revisions."""
