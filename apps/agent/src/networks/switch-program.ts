/** What the agent writes out as `switch.mjs`, and starts. */
import { runSwitch } from './switch';

const [uid] = process.argv.slice(2);

// biome-ignore lint/nursery/noProcessExit: a program of its own, which has nothing to undo
runSwitch(uid === undefined ? null : Number(uid), () => process.exit(0));
