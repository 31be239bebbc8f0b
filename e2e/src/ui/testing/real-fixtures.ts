/** Declares page tests on one real replica with QEMU and restic: for VM backups, images, consoles and graphs. */
import { type RealReplica, startRealReplica } from '../../harness/start-real-replica';
import { createPageTest } from './shared-page';

export const test = createPageTest<RealReplica, object>(startRealReplica);
