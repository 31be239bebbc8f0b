/**
 * The entry point of the virtual switch process. The agent writes the bundled code to `switch.mjs` and runs it with an
 * optional user ID.
 */
import { runSwitch } from './switch';

const [uid] = process.argv.slice(2);

// biome-ignore lint/nursery/noProcessExit: The switch is a separate process and has nothing to clean up.
runSwitch(uid === undefined ? null : Number(uid), () => process.exit(0));
