/** The parts of a host operation that wait for replicated storage. */
import { describePendingRecovery, listDaemons } from '@quorate/core/storage/stop';
import type { OperationsDeps } from './deps';
import type { Step, StepInput } from './step';

/** Reading Ceph's state starts processes on a host, so it is repeated less often than other steps. */
const POLL_MS = 3_000;

/** Returns the names of the host's Ceph daemons that are up. */
export const listWorkingDaemons = async (
  { storage }: OperationsDeps,
  { host, signal }: StepInput,
): Promise<string[]> => {
  const state = (await storage.read(signal))?.state;
  return state ? listDaemons(state, host.name).flatMap(({ name, isUp }) => (isUp ? [name] : [])) : [];
};

/** Says which of the host's Ceph daemons worked before the operation and have not returned, or returns null. */
export const findMissingDaemons = async (
  { storage }: OperationsDeps,
  { visit, host, signal }: StepInput,
): Promise<string | null> => {
  const expected = visit.before?.cephDaemons ?? [];
  const found = expected.length === 0 ? null : await storage.read(signal);
  if (found === null) return null;
  if (found.state === null) return 'replicated storage does not respond';
  const missing = listDaemons(found.state, host.name).filter(({ name, isUp }) => !isUp && expected.includes(name));
  return missing.length === 0 ? null : `these Ceph daemons are down: ${missing.map(({ name }) => name).join(', ')}`;
};

/** Keeps the host lock until the data has three copies again, so that no other host can go down before then. */
export const recover: Step = async ({ clock, storage }, { record, signal }) => {
  const found = record.isCanceled ? null : await storage.read(signal);
  const detail = found && describePendingRecovery(found.state);
  if (detail === null) return { kind: 'finish', state: 'done' };
  await clock.sleep(POLL_MS, signal);
  return { kind: 'wait', detail };
};
