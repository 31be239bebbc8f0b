import type { Here } from '../../../platform/context';
import { createRecordRestore, type RecordRestoreDeps, type RecordRestores } from './record-restore';
import { createRecordRestoresStore } from './store';

/** Opens the room. `withSnapshot` lends snapshots that somebody else has open. */
export const openRecordRestoreRoom = (
  here: Pick<Here, 'clock' | 'etcd' | 'events' | 'failpoint'>,
  given: Pick<RecordRestoreDeps, 'limits' | 'withSnapshot'>,
): RecordRestores =>
  createRecordRestore({
    ...given,
    live: here.etcd,
    store: createRecordRestoresStore(here.etcd),
    clock: here.clock,
    recordEvent: here.events.record,
    failpoint: here.failpoint,
  });
