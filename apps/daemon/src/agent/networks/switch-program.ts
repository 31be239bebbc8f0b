/** What the agent writes out as `switch.mjs`, and starts. */
import { runSwitch } from './switch';

// biome-ignore lint/nursery/noProcessExit: a program of its own, which has nothing to undo
runSwitch(() => process.exit(0));
