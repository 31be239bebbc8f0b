/** Reaches the stored BMCs from this replica. See "Power control" in ../DESIGN.md. */

import { bmcPasswordContext, type PowerState } from '@quorate/core/api/host-bmc';
import { AppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { formatDuration } from '@quorate/core/text/duration';
import { type BmcCall, type BmcLogin, readHardwareIds, readPower, switchPower } from '@quorate/host/bmc';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import { onHoldError } from '../../../platform/restore-hold';
import { keysForKind } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import { tryDecode } from '../../../platform/store/records';
import { requireCipher } from '../../certificates/acme/settings';
import type { Inventory } from '../inventory/service';
import { type HostIds, requireSameHardware } from './identify';
import { type BmcRecord, createBmcStore } from './store';

export type BmcsContext = Pick<ServiceContext, 'clusterKey' | 'etcd' | 'gate' | 'restoreHold' | 'searchPath'>;
type Deadline = { readonly signal: AbortSignal; readonly timeoutMs: number };

/** Clients wait 30 seconds for a query. */
export const QUERY_TIMEOUT_MS = 25_000;
const SWITCH_TIMEOUT_MS = 90_000;

/**
 * The functions that contact a BMC throw `NOT_FOUND`, `BMC_FAILED`, `BMC_MISMATCH`, `CLONE_SUSPENDED` or
 * `CLUSTER_ON_HOLD`, and the errors of etcd.
 */
export const createBmcs = (context: BmcsContext, { readRecords }: Pick<Inventory, 'readRecords'>) => {
  const { etcd, gate, restoreHold, searchPath } = context;
  const store = createBmcStore(etcd);
  const { prefix } = keysForKind('hosts/bmcs');
  const mirror = createMirror(etcd, { prefix, pageSize: 100, keep: (kv) => tryDecode(store.codec, kv) });
  const get = async (name: string, signal: AbortSignal) => (await store.get(name, { signal }))?.value ?? null;
  const getOrThrow = async (name: string, signal: AbortSignal): Promise<BmcRecord> => {
    const record = await get(name, signal);
    if (record !== null) return record;
    throw new AppError('NOT_FOUND', {
      message: `${name} has no BMC`,
      hint: advice`To add one, run ${step('edit-bmc', name)}.`,
    });
  };
  const readHostIds = async (signal: AbortSignal): Promise<HostIds> => {
    const current = [...(await readRecords(signal)).values()].filter(({ leftAtMs }) => leftAtMs === undefined);
    return new Map(current.map(({ name, report }) => [name, report?.system.hardwareIds ?? []]));
  };
  const requireActive = async (signal: AbortSignal): Promise<void> => {
    if ((await restoreHold.read(signal)) !== null) throw onHoldError('Quorate does not contact any BMC');
    gate.pass(signal);
  };
  const contact = async <T>({ signal, timeoutMs }: Deadline, run: (call: BmcCall) => Promise<T>): Promise<T> => {
    await requireActive(signal);
    const deadline = withTimeout(signal, timeoutMs);
    return run({ searchPath, signal: gate.pass(deadline) }).catch((error: unknown) => {
      signal.throwIfAborted();
      if (!deadline.aborted) throw error;
      throw new AppError('BMC_FAILED', { message: `the BMC did not finish within ${formatDuration(timeoutMs)}` });
    });
  };
  const use = async <T>(name: string, deadline: Deadline, run: (login: BmcLogin, call: BmcCall) => Promise<T>) => {
    const record = await getOrThrow(name, deadline.signal);
    const hostIds = await readHostIds(deadline.signal);
    const password = requireCipher(context).decrypt(record.ciphertext, bmcPasswordContext(name)).toString('utf8');
    const login = { ...record, password };
    return contact(deadline, async (call) => {
      const [system] = await readHardwareIds(login, [record.hardwareId ?? ''], call);
      requireSameHardware(record, system, hostIds);
      return run(login, call);
    });
  };
  return {
    store,
    get,
    getOrThrow,
    list: async (signal: AbortSignal): Promise<BmcRecord[]> =>
      (await mirror.read(signal)).flatMap((record) => record ?? []),
    readHostIds,
    /** Throws `CLUSTER_ON_HOLD` or `CLONE_SUSPENDED` if no BMC may be contacted. */
    requireActive,
    /** Runs requests to a BMC that is not stored yet. */
    contact,
    /** Queries the power state. "Off" is about the host only if its record `isVerified`. */
    getPower: (name: string, signal: AbortSignal): Promise<PowerState> =>
      use(name, { signal, timeoutMs: QUERY_TIMEOUT_MS }, readPower),
    /** Switches the power without any safety check, and resolves after a status query has shown the state. */
    setPower: (name: string, state: PowerState, signal: AbortSignal): Promise<void> =>
      use(name, { signal, timeoutMs: SWITCH_TIMEOUT_MS }, (login, call) => switchPower(login, state, call)),
  };
};
export type Bmcs = ReturnType<typeof createBmcs>;
