"""The commands for operators, one module each.  programs.py lists them."""
