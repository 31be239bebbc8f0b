/** Handles `fencing.sync`, with which a node reports its HA processes and learns whether to disarm. See DESIGN.md. */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { ADMINISTRATOR_HOLDER } from '@quorate/core/api/ha';
import { type FencingOrder, type FencingReport, MAX_ROSTER_NODES, type Roster } from '@quorate/core/vms/ha-suspension';
import type { Op } from '@quorate/etcd/api';
import { commit } from '../../../platform/store/txn';
import {
  getSuspensionId,
  type HaReport,
  hasReported,
  isConfirmedOff,
  isReplaced,
  mayBeDisarmed,
  type NodeFencing,
} from '../../resources/definitions/ha-suspension';
import { createClaimsStore, putPin, removePin } from '../leases/claims-store';
import type { Requester } from '../leases/node-lease';
import { type HaDeps, putPermit, putReport, putState, removePermit } from './deps';

type Sync = Requester & { readonly input: FencingReport; readonly stored: NodeFencing };

/** The most keys of one kind that a transaction changes. etcd accepts 1,024 operations. */
const BATCH_SIZE = 300;

/** Stores a node's report, and returns what the node must do. Throws the errors of etcd. */
export const syncFencing = async (deps: HaDeps, input: FencingReport, requester: Requester): Promise<FencingOrder> => {
  for (;;) {
    const stored = await deps.store.readNode(requester.node, requester.signal);
    const sync = { ...requester, input, stored };
    if (await isAnotherHost(deps, sync)) {
      // The records describe the former host until it is confirmed to be off, so the new host cannot be disarmed.
      const then = [putPermit(requester.node, { agentId: stored.permit?.agentId ?? null, isReplaced: true })];
      if (isReplaced(stored)) return { action: 'rearm', token: null };
      await commit(deps, { compares: stored.unchanged, then }, { signal: requester.signal });
      continue;
    }
    const { report } = stored;
    if (report?.generation === deps.generation && report.token !== input.token)
      return { action: 'retry', token: report.token };
    const order = await (report?.generation === deps.generation
      ? applyReport(deps, sync, report)
      : issueFirstToken(deps, sync));
    if (order !== null) return order;
  }
};

/** Returns true if the node's permit belongs to a former host of the same name. */
const isAnotherHost = async (deps: HaDeps, { input, node, signal, stored }: Sync): Promise<boolean> => {
  if (!mayBeDisarmed(stored)) return false;
  const agentId = stored.permit?.agentId ?? null;
  return agentId === null ? (await deps.listNewNodes(signal)).includes(node) : agentId !== input.agentId;
};

/** Returns true if the node may know a suspension that this cluster's data has lost. */
const mayKnowLostSuspension = async (deps: HaDeps, { input: { roster }, node, signal }: Sync): Promise<boolean> => {
  if (roster !== null && roster.clusterId !== deps.clusterId) return false;
  return deps.generation > 1 && !(await deps.listNewNodes(signal)).includes(node);
};

/** Lists the nodes that have a permit, or that may get one before the next report. */
const buildRoster = async (deps: HaDeps, signal: AbortSignal): Promise<Roster> => {
  const permits = await deps.store.listPermits(signal);
  const names = new Set([...permits.keys(), ...(await deps.nodes(signal)).map(({ name }) => name)]);
  const nodes = [...names]
    .toSorted()
    .filter((name) => (permits.get(name)?.offInGeneration ?? null) === null)
    .map((name) => ({ name, agentId: permits.get(name)?.agentId ?? null }));
  return { clusterId: deps.clusterId, nodes: nodes.slice(0, MAX_ROSTER_NODES) };
};

/**
 * Handles the first report of a generation. Without a token, the age of the report is unknown, so it can only make the
 * cluster more cautious. Returns null after a conflict.
 */
const issueFirstToken = async (deps: HaDeps, sync: Sync): Promise<FencingOrder | null> => {
  const { generation } = deps;
  const { input, node, signal, stored } = sync;
  if (input.suspensionId !== null && (await mayKnowLostSuspension(deps, sync))) {
    if (await adoptSuspension(deps, sync, input.suspensionId)) return null;
  } else if (generation === 1 && getSuspensionId(stored.state) === null && stored.permit === null) {
    return { action: 'rearm', token: null };
  }
  const token = randomUUID();
  const report = { token, generation, confirmedId: null, isDisarmed: false, pins: stored.report?.pins ?? [] };
  const then = [putReport(node, { ...report, agentId: input.agentId, isComplete: !mayBeDisarmed(stored) })];
  return (await commit(deps, { compares: stored.unchanged, then }, { signal })).ok ? { action: 'retry', token } : null;
};

/**
 * Restores a suspension that only the nodes may know. Every node that has not reported yet may be disarmed too. Returns
 * false if there was nothing left to write.
 */
const adoptSuspension = async (deps: HaDeps, { input, node, signal, stored }: Sync, id: string): Promise<boolean> => {
  const { clock, events, generation, store } = deps;
  const cluster = await store.readCluster(signal);
  const newNames = new Set(await deps.listNewNodes(signal));
  const restored = (await deps.nodes(signal)).filter(({ name }) => !newNames.has(name));
  const agentIds = new Map<string, string | null>([
    ...restored.map(({ name }) => [name, null] as const),
    ...(input.roster?.nodes ?? []).map(({ name, agentId }) => [name, agentId] as const),
    [node, input.agentId],
  ]);
  const missing = [...agentIds]
    .map(([name, agentId]) => ({ name, agentId, ...cluster.getNode(name) }))
    .filter((other) => !hasReported(other, generation, other.agentId))
    .filter((other) => !mayBeDisarmed(other) && !isConfirmedOff(other, generation))
    .slice(0, BATCH_SIZE);
  // Data that has a permit of this node knows the suspension, and may show that it has ended. An assumed permit does not.
  const { permit } = cluster.getNode(node);
  const isSuspended = getSuspensionId(cluster.state) !== null;
  const lacksAssumedHold = !isSuspended && permit?.isAssumed === true && cluster.state?.id !== id;
  if (missing.length === 0 && !lacksAssumedHold) return stored.permit === null;
  const then = missing.map(({ name, agentId }) => putPermit(name, { agentId }));
  if (lacksAssumedHold || (!isSuspended && permit === null)) {
    const reason = `host ${node} reported that HA was suspended before the cluster was restored`;
    const hold = { holder: ADMINISTRATOR_HOLDER, reason, by: 'quorate', since: new Date(clock.now()).toISOString() };
    const event = { type: 'ha.suspended', subject: hold.holder, detail: `Restored because ${reason}` } as const;
    then.push(putState({ id, holds: [hold] }), await events.toPut(event, signal));
  }
  const compares = [cluster.stateUnchanged, ...missing.flatMap(({ unchanged }) => unchanged.slice(1))];
  await commit(deps, { compares, then }, { signal });
  return true;
};

/** Chooses the node's pins. A disarmed process always keeps its pin, and a new pin requires the process's claim. */
const planPins = async (deps: HaDeps, { input, node, signal, stored }: Sync, { pins: before }: HaReport) => {
  const isSuspended = getSuspensionId(stored.state) !== null;
  const needed = input.processes
    .filter(({ isDisarmed }) => isSuspended || (isDisarmed && mayBeDisarmed(stored)))
    .map(({ id, run }) => ({ id, run }));
  const runsBefore = new Map(before.map(({ id, run }) => [id, run]));
  const kept = needed.filter(({ id, run }) => runsBefore.get(id) === run);
  const candidates = needed.filter(({ id, run }) => runsBefore.get(id) !== run);
  const claimed = await createClaimsStore(deps.etcd).filterClaimed(candidates, { node, signal });
  const added = claimed.slice(0, BATCH_SIZE);
  const pinnedIds = new Set([...kept, ...added].map(({ id }) => id));
  const obsolete = before.filter(({ id }) => !pinnedIds.has(id));
  const ops = [
    ...added.map((process) => putPin(node, process)),
    ...obsolete.slice(0, BATCH_SIZE).map(({ id }) => removePin(node, id)),
  ];
  const pins = [...kept, ...added, ...obsolete.slice(BATCH_SIZE)].toSorted((a, b) => a.id.localeCompare(b.id));
  return { pins, pinnedIds, ops, hasMore: obsolete.length > BATCH_SIZE };
};

/** Applies a report that has the current token. Returns null after a conflict. */
const applyReport = async (deps: HaDeps, sync: Sync, before: HaReport): Promise<FencingOrder | null> => {
  const { events, generation } = deps;
  const { input, node, signal, stored } = sync;
  const disarmed = input.processes.filter(({ isDisarmed }) => isDisarmed);
  if (isConfirmedOff(stored, generation) && disarmed.length > 0) return { action: 'power-off', token: before.token };

  const suspensionId = getSuspensionId(stored.state);
  const { pins, pinnedIds, ops, hasMore } = await planPins(deps, sync, before);
  const { agentId } = input;
  const isComplete = (before.isComplete && before.agentId === agentId) || disarmed.every(({ id }) => pinnedIds.has(id));
  const isDisarmed = suspensionId !== null && input.suspensionId === suspensionId && input.isDisarmed && isComplete;
  const after = {
    ...before,
    agentId,
    isComplete,
    isDisarmed,
    confirmedId: isDisarmed ? suspensionId : before.confirmedId,
    pins,
  };
  const needsPermit = suspensionId !== null || pins.length > 0 || (mayBeDisarmed(stored) && disarmed.length > 0);
  const then: Op[] = [...ops];
  const hasPermit = mayBeDisarmed(stored) && !isReplaced(stored) && stored.permit?.agentId === agentId;
  if (needsPermit && !hasPermit) then.push(putPermit(node, { agentId }));
  if (!needsPermit && stored.permit !== null) {
    const event = { type: 'node.rearmed', subject: node, detail: 'Its HA VMs can fail over again' } as const;
    then.push(removePermit(node), await events.toPut(event, signal));
  }
  if (after.confirmedId !== before.confirmedId) {
    const event = { type: 'node.disarmed', subject: node, detail: 'Its HA VMs keep running without quorum' } as const;
    then.push(await events.toPut(event, signal));
  }
  // Before a process loses its deadline, the token must change, so that no earlier report can remove the pin.
  const disarmsProcess = input.processes.some((process) => !process.isDisarmed && pinnedIds.has(process.id));
  let { token } = before;
  if (disarmsProcess || then.length > 0 || !isDeepStrictEqual(after, before)) {
    token = randomUUID();
    const txn = { compares: stored.unchanged, then: [putReport(node, { ...after, token }), ...then] };
    if (!(await commit(deps, txn, { signal })).ok) return null;
  }
  if (hasMore) return { action: 'retry', token };
  if (suspensionId === null) return { action: 'rearm', token };
  return { action: 'disarm', token, suspensionId, pinnedIds: [...pinnedIds], roster: await buildRoster(deps, signal) };
};
