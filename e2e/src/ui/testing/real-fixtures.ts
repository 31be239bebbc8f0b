/** Declares page tests on one real replica with QEMU and restic: for VM backups, images, consoles and graphs. */

import { createPageTest } from './shared-page';
import { type RealReplica, startRealReplica } from './start-real-replica';

export const test = createPageTest<RealReplica, object>(startRealReplica);
