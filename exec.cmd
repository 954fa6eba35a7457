@rem npm scripts begin with `exec`, so that signals reach Node.js instead of the shell. cmd.exe has no such command.
@%*
