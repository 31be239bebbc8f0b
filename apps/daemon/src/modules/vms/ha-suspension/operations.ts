/** The operations on the HA suspension, for the API and for higher modules. See DESIGN.md. */

import { randomUUID } from 'node:crypto';
import { type HaStatus, listAwaitedNodes, MAX_HA_REASON_LENGTH } from '@quorate/core/api/ha';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import { awaitsNodes } from '../../../platform/restore-hold';
import { commit, type Idempotency, type Txn } from '../../../platform/store/txn';
import { getSuspensionId, isConfirmedOff, isReplaced, mayBeDisarmed } from '../../resources/definitions/ha-suspension';
import { getLivenessKey } from '../../resources/definitions/node';
import { type ArbitratedClaim, createClaimsStore, removePin } from '../leases/claims-store';
import { type HaDeps, putPermit, putReport, putState } from './deps';
import { describeHa } from './status';

/** Who calls an operation. The API passes its `MutationContext`. Without an actor, events name `quorate`. */
type Caller = {
  readonly signal: AbortSignal;
  readonly actor?: { readonly name: string };
  readonly idempotency?: Pick<Idempotency, 'receipts' | 'seed'>;
};
type WaitOptions = {
  readonly signal: AbortSignal;
  /** The default is 60,000. */
  readonly timeoutMs?: number;
  /** Does not wait for nodes that send no heartbeats. Such a node may still power off its HA VMs. */
  readonly ignoresLostNodes?: boolean;
};

const POLL_INTERVAL_MS = 250;
const DEFAULT_WAIT_MS = 60_000;

/** Commits the transaction that `plan` returns, unless an earlier attempt of the same request has done so. */
const writeOnce = async (deps: HaDeps, { idempotency, signal }: Caller, plan: () => Promise<Txn | null>) => {
  const id = idempotency?.seed('ha').toString('hex').slice(0, 32) ?? '';
  const receipts = idempotency?.receipts;
  while ((await receipts?.find(id, signal)) === undefined) {
    const txn = await plan();
    if (txn === null) return;
    const compares = [...txn.compares, ...(receipts ? [receipts.absent(id)] : [])];
    const then = [...txn.then, ...(receipts ? [receipts.put(id, {})] : [])];
    if ((await commit(deps, { compares, then }, { signal })).ok) return;
  }
};

const getName = ({ actor }: Caller): string => actor?.name ?? 'quorate';

const readStatus = async (deps: HaDeps, signal: AbortSignal): Promise<HaStatus> => {
  const status = describeHa(await deps.store.readCluster(signal), await deps.nodes(signal), deps.generation);
  const unconfirmed = await deps.hostMounts.listUnconfirmed(signal);
  const nodes = status.nodes.map((node) => {
    const found = unconfirmed.get(node.name);
    return found === undefined
      ? node
      : { ...node, needsConfirmation: true, ...(found.isFormer && { isReplaced: true }) };
  });
  return { ...status, nodes };
};

/** Creates the operations. All of them need a quorum, and throw the errors of etcd. */
export const createHaOperations = (deps: HaDeps) => {
  const { clock, events, store } = deps;
  const status = (signal: AbortSignal): Promise<HaStatus> => readStatus(deps, signal);
  return {
    status,
    /**
     * Stops failover, and makes the nodes disarm. It returns before they have confirmed, so call `waitUntilActive` next.
     * The hold is durable and lasts until `resume` names the same holder. A repeated call only updates the reason.
     *
     * @param request - `holder` is a stable name, such as `network-change/<operation ID>`.
     */
    suspend: async (request: { readonly holder: string; readonly reason: string }, caller: Caller) => {
      const { holder } = request;
      const reason = request.reason.slice(0, MAX_HA_REASON_LENGTH);
      await writeOnce(deps, caller, async () => {
        const { state, stateUnchanged } = await store.readCluster(caller.signal);
        const existing = state?.holds.find((hold) => hold.holder === holder);
        if (existing?.reason === reason) return null;
        const by = getName(caller);
        const hold = { holder, reason, by, since: existing?.since ?? new Date(clock.now()).toISOString() };
        const holds = [...(state?.holds ?? []).filter((other) => other !== existing), hold];
        const event = { type: 'ha.suspended', subject: holder, detail: `Requested by ${by}: ${reason}` } as const;
        const then = [
          putState({ id: getSuspensionId(state) ?? randomUUID(), holds }),
          await events.toPut(event, caller.signal),
        ];
        return { compares: [stateUnchanged], then };
      });
      return status(caller.signal);
    },
    /** Releases a hold, if it exists. The nodes re-arm after the last hold has been released. */
    resume: async ({ holder }: { readonly holder: string }, caller: Caller): Promise<HaStatus> => {
      await writeOnce(deps, caller, async () => {
        const { state, stateUnchanged } = await store.readCluster(caller.signal);
        if (!state?.holds.some((hold) => hold.holder === holder)) return null;
        const holds = state.holds.filter((hold) => hold.holder !== holder);
        const rest =
          holds.length === 0 ? '' : `. HA stays suspended for ${holds.map((hold) => hold.holder).join(', ')}`;
        const event = {
          type: 'ha.released',
          subject: holder,
          detail: `Requested by ${getName(caller)}${rest}`,
        } as const;
        const then = [putState({ id: state.id, holds }), await events.toPut(event, caller.signal)];
        return { compares: [stateUnchanged], then };
      });
      return status(caller.signal);
    },
    /**
     * Resolves when every node has disarmed or is confirmed to be off. From then on, losing quorum stops no VM.
     *
     * @throws AppError `TIMEOUT`, which names the nodes, or `CONFLICT` if no hold exists.
     */
    waitUntilActive: async ({ signal, timeoutMs = DEFAULT_WAIT_MS, ignoresLostNodes }: WaitOptions): Promise<void> => {
      for (const untilMs = clock.monotonic() + timeoutMs; ; await clock.sleep(POLL_INTERVAL_MS, signal)) {
        const current = await status(signal);
        if (current.holds.length === 0)
          throw new AppError('CONFLICT', { message: 'HA was resumed before its suspension became active' });
        const awaited = listAwaitedNodes(current).filter(({ isAlive }) => isAlive || !ignoresLostNodes);
        if (awaited.length === 0) return;
        if (clock.monotonic() >= untilMs)
          throw new AppError('TIMEOUT', {
            message: `these hosts have not confirmed the suspension of HA: ${awaited.map(({ name }) => name).join(', ')}`,
            hint: advice`Reconnect each host. If a host is powered off, run ${step('confirm-host-off', null, 'NODE')}.`,
          });
      }
    },
    /**
     * Records that a node is powered off, so that its HA VMs can fail over. If another host has reported under the
     * node's name, the confirmation is about the former host.
     *
     * @throws AppError `CONFIRMATION_REQUIRED` unless `confirm` is the name, `NOT_FOUND`, or `CONFLICT` for a live node.
     */
    confirmOff: async (request: { readonly name: string; readonly confirm?: string | undefined }, caller: Caller) => {
      const { name } = request;
      if (request.confirm !== name)
        throw new AppError('CONFIRMATION_REQUIRED', {
          message: `if host ${name} is not powered off, its HA VMs will run twice and corrupt their disks`,
          hint: 'Power off the host. Then send the request again with "confirm" set to the name of the host.',
        });
      await confirm(deps, name, caller);
      return status(caller.signal);
    },
    confirmIfOff: confirmIfOff.bind(null, deps),
    /**
     * Records that the hosts of a lost site are powered off: the named nodes, and every former host whose name a new host
     * uses. It ignores the names of deleted nodes.
     *
     * @throws AppError `CONFLICT` if a named node is alive.
     */
    confirmSiteOff: async (lostNodes: readonly string[], caller: Omit<Caller, 'idempotency'>): Promise<void> => {
      const replaced = (await status(caller.signal)).nodes.filter((node) => node.isReplaced).map(({ name }) => name);
      for (const name of new Set([...lostNodes, ...replaced]))
        await confirm(deps, name, caller).catch((error: unknown) => {
          if (!isAppError(error, 'NOT_FOUND')) throw error;
        });
    },
  };
};
export type HaSuspension = ReturnType<typeof createHaOperations>;

/** The confirmation also replaces the takeover of the node's arbitrated claims, which needs Ceph. */
const confirm = async (deps: HaDeps, name: string, caller: Caller): Promise<void> => {
  const { signal } = caller;
  await writeOnce(deps, caller, async () => planConfirmation(deps, await readHost(deps, name, signal), caller));
  await removeClaims(deps, await listClaims(deps, name, signal), signal);
};

const readHost = async ({ hostMounts, store }: HaDeps, name: string, signal: AbortSignal) => ({
  name,
  stored: await store.readNode(name, signal),
  mark: await hostMounts.planConfirmation(name, signal),
});
type Host = Awaited<ReturnType<typeof readHost>>;

const isSilent = (node: string) => ({ kind: 'create-revision', key: getLivenessKey(node), equals: 0n }) as const;

const listClaims = async ({ etcd }: HaDeps, name: string, signal: AbortSignal): Promise<ArbitratedClaim[]> =>
  (await createClaimsStore(etcd).listArbitrated(signal)).claims.filter(({ node }) => node === name);

const removeClaims = async ({ etcd }: HaDeps, claims: readonly ArbitratedClaim[], signal: AbortSignal) => {
  for (const claim of claims) await createClaimsStore(etcd).removeAll([claim], [isSilent(claim.node)], signal);
};

/**
 * Like `confirmOff`, if `isOff` says that the host's BMC reports it as off. The records are read before that query and
 * compared afterward, so a process that starts later keeps its claim and its pin.
 *
 * @returns The result of `isOff`.
 * @throws The errors of `isOff`, and AppError `NOT_FOUND`, or `CONFLICT` for a live node.
 */
const confirmIfOff = async (
  deps: HaDeps,
  { name, isOff }: { readonly name: string; readonly isOff: () => Promise<boolean> },
  signal: AbortSignal,
): Promise<boolean> => {
  const host = await readHost(deps, name, signal);
  const claims = await listClaims(deps, name, signal);
  if (!(await isOff())) return false;
  // The BMC can belong to either of the two hosts with this name.
  if (isReplaced(host.stored) || host.mark?.isFormer) return true;
  const txn = await planConfirmation(deps, host, { actor: { name: 'its BMC' }, signal });
  if (txn !== null) await commit(deps, { ...txn, compares: [...txn.compares, isSilent(name)] }, { signal });
  await removeClaims(deps, claims, signal);
  return true;
};

const planConfirmation = async (deps: HaDeps, host: Host, caller: Caller): Promise<Txn | null> => {
  const { name, mark } = host;
  const permit = await planPermit(deps, host, caller.signal);
  const parts = [permit, mark].filter((part) => part !== null);
  if (parts.length === 0) return null;
  const event = { type: 'node.confirmed-off', subject: name, detail: `Confirmed by ${getName(caller)}` } as const;
  return {
    compares: parts.flatMap(({ compares }) => compares),
    then: [...parts.flatMap(({ then }) => then), await deps.events.toPut(event, caller.signal)],
  };
};

/** Returns null unless a suspension or the hold after a restore waits for the node. */
const planPermit = async (deps: HaDeps, { name, stored, mark }: Host, signal: AbortSignal): Promise<Txn | null> => {
  const { generation } = deps;
  if (isConfirmedOff(stored, generation)) return null;
  const node = (await deps.nodes(signal)).find((candidate) => candidate.name === name);
  if (node === undefined && stored.permit === null)
    throw new AppError('NOT_FOUND', {
      message: `host ${name} does not exist`,
      hint: advice`Run ${step('show-ha')} to list the hosts.`,
    });
  if (node?.isAlive && !isReplaced(stored)) {
    // The permit and the pins belong to the new host.
    if (mark?.isFormer) return null;
    throw new AppError('CONFLICT', {
      message: `host ${name} is not off, because it still sends heartbeats`,
      hint: 'Power off the host, and wait until it is shown as not ready.',
    });
  }
  const pins = stored.report?.pins ?? [];
  const isAwaited = mayBeDisarmed(stored) || awaitsNodes(await deps.restoreHold.read(signal));
  if (!isAwaited && pins.length === 0 && getSuspensionId(stored.state) === null) return null;
  const report = {
    token: randomUUID(),
    agentId: null,
    generation,
    isComplete: true,
    confirmedId: null,
    isDisarmed: false,
    pins: [],
  };
  const then = [
    putPermit(name, { offInGeneration: generation }),
    putReport(name, report),
    ...pins.map(({ id }) => removePin(name, id)),
  ];
  return { compares: stored.unchanged, then };
};
