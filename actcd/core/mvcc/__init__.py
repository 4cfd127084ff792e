"""The multi-version store: its rows, transactions and views. index/, watch/ and upkeep/ have the other subjects."""
