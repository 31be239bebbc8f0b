/** The parts of a host operation that wait for Ceph. */
import { describePendingRecovery, findStopBlockers, listDaemons } from '@quorate/core/storage/stop';
import type { OperationsDeps } from './deps';
import { listPendingRecoveries } from './external-ceph';
import type { Step, StepInput, StepOutcome } from './step';

/** Reading Ceph's state starts processes on a host, so it is repeated less often than other steps. */
const POLL_MS = 3_000;
/** The time that a Ceph which did not work before a host's reboot gets to start. */
const START_MS = 300_000;
/** Restarting a step's timeout is a write to etcd. */
const RENEW_MS = 60_000;

/** Returns the part of `Visit.before` that describes Ceph. */
export const observeCeph = async ({ inventory, storage }: OperationsDeps, { host, signal }: StepInput) => {
  const found = await storage.read(signal);
  const state = found?.state;
  const runsCeph = found
    ? found.record.hosts.includes(host.name)
    : (await inventory.readRecords(signal)).get(host.name)?.report?.ceph !== undefined;
  return {
    cephDaemons: state ? listDaemons(state, host.name).flatMap(({ name, isUp }) => (isUp ? [name] : [])) : [],
    isCephUnknown: runsCeph && state?.data == null,
  };
};

/** Restarts the timeout of a step that waits for Ceph to copy data, as long as Ceph makes progress. */
export const extendDuringRecovery = async (
  { clock, storage }: OperationsDeps,
  { visit, host, signal }: StepInput,
  obstacle: StepOutcome,
): Promise<StepOutcome> => {
  if (obstacle.kind !== 'wait' || clock.now() - visit.stepAtMs < RENEW_MS) return obstacle;
  const state = (await storage.read(signal))?.state;
  const isCopying = state?.data && state.data.recoveredPerSecond > 0 && findStopBlockers(state, host.name).length > 0;
  return isCopying ? { ...obstacle, hasProgressed: true } : obstacle;
};

/** Holds an update back until each external Ceph that the host may serve has recovered. Returns null if it may continue. */
export const waitForExternalCeph = async (
  deps: OperationsDeps,
  { record, visit, host, signal }: StepInput,
): Promise<StepOutcome | null> => {
  const pending = record.kind === 'update' ? await listPendingRecoveries(deps, [host], signal) : [];
  if (pending.length === 0) return null;
  await deps.clock.sleep(POLL_MS, signal);
  const hasProgressed = pending.some(({ isCopying }) => isCopying) && deps.clock.now() - visit.stepAtMs >= RENEW_MS;
  return { kind: 'wait', detail: pending.map(({ message }) => message).join(' '), hasProgressed };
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

/**
 * Keeps the operation open until the data has three copies again, so that no other host can go down before then. A Ceph that
 * did not work before gets only a limited time to start, because it may need the reboot of the next host.
 */
export const recover: Step = async ({ clock, storage }, { record, visit, signal }) => {
  const done = { kind: 'finish', state: 'done' } as const;
  if (record.isCanceled) return done;
  const found = await storage.read(signal);
  const wasUnknown = visit.before?.isCephUnknown === true;
  const state = found?.state ?? null;
  const detail = found !== null || wasUnknown ? describePendingRecovery(state) : null;
  if (detail === null) return done;
  const isStarting = wasUnknown && state?.data == null;
  if (isStarting && clock.now() - visit.stepAtMs >= START_MS)
    return { ...done, notes: ['Replicated storage still does not report the state of its data.'] };
  await clock.sleep(POLL_MS, signal);
  return { kind: 'wait', detail, changes: { before: visit.before && { ...visit.before, isCephUnknown: isStarting } } };
};
