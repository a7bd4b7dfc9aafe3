"""The modules of quorumfs-extract. They are private to that script."""
