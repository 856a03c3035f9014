package ops

// This part of the package has the steps that the commands of several features share. The commands themselves are in the
// packages FEATUREops. Each one is a sequence of checks and plans of FEATURErules, and of changes and waits of package
// control. Package admin offers the common commands to other programs; marsadm calls those for experts directly.
//
// The caller of a command has opened the session, and has admitted it to its resource.
