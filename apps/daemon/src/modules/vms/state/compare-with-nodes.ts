/**
 * The VMs' part of the hold after a restore. It waits until every host has reported or is confirmed as off, and then
 * brings all VM records up to date in one pass. See "After a restore" in DESIGN.md.
 */

import { isDeepStrictEqual } from 'node:util';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import { vmCalls } from '@quorate/core/vms/vm-calls';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type * as z from 'zod';
import { type Hold, reviewCodec, reviewUnchanged } from '../../../platform/restore-hold';
import { keys, keysForKind } from '../../../platform/store/keys';
import { countChanges, type RecordChange, toListedChange } from '../../cluster-restore/review/change-list';
import {
  commitGuarded,
  type GuardedContext,
  LAST_CHARACTER,
  readAllChanges,
  toChangeWrite,
  writeInBatches,
} from '../../cluster-restore/review/store';
import { createHaSuspensionStore, isConfirmedOff } from '../../resources/definitions/ha-suspension';
import type { StoredVm, VmRecord } from '../../resources/definitions/vm';
import { failRestoredChange } from './change-state';
import type { VmsDeps } from './deps';
import { toDesiredState } from './node-copies';
import { reconcile } from './reconcile';
import { readSigner } from './signed-records';

type Report = z.output<typeof vmCalls.specs.output>['vms'][number] & { readonly node: string };
type Pass = GuardedContext & { readonly hold: Hold; readonly vmOrder: bigint };

const RETRY_MS = 1_000;
const IDLE_MS = 3_600_000;
const REPORT_TIMEOUT_MS = 15_000;
/** Nodes finish or abandon an interrupted migration within seconds, unless one of the two is off. */
const MIGRATION_WAIT_MS = 30_000;
const RECORDS_PER_TRANSACTION = 20;

/** Starts the loop, which does nothing without a hold. All replicas run it, and the first one to finish ends the wait. */
export const startComparingWithNodes = (deps: VmsDeps): void => {
  const { clock, etcd, logger, restoreHold } = deps;
  let reportedSinceMs: number | undefined;
  const run = async (signal: AbortSignal): Promise<void> => {
    const hold = restoreHold.feed.get();
    if (hold?.vmOrder === undefined) return;
    const { nodes, awaited, reports } = await collectReports(deps, signal);
    if (!isDeepStrictEqual(awaited, restoreHold.awaitedNodes.get())) restoreHold.awaitedNodes.set(awaited);
    if (awaited.length > 0) return;
    reportedSinceMs ??= clock.monotonic();
    const isMigrating = reports.some(({ status }) => status.state === 'migrating');
    if (isMigrating && clock.monotonic() - reportedSinceMs < MIGRATION_WAIT_MS) return;
    const pass = { etcd, signal, guard: reviewUnchanged(hold.modRevision), hold, vmOrder: BigInt(hold.vmOrder) };
    try {
      await markOutdatedRecords(deps, pass, reports);
      for (const node of nodes) await reconcile(deps, node);
      await finishPass(deps, pass, nodes);
    } catch (error) {
      // Another replica has finished first, or an administrator has accepted the review in the meantime.
      if ((await restoreHold.read(signal))?.modRevision === hold.modRevision) throw error;
    }
  };
  const loop = runLoop({
    name: 'compare-vms-with-nodes',
    everyMs: () => (restoreHold.feed.get()?.vmOrder === undefined ? IDLE_MS : RETRY_MS),
    backoff: { baseMs: 200, maxMs: RETRY_MS },
    wake: restoreHold.feed.watch(deps.signal),
    signal: deps.signal,
    logger,
    run,
  });
  deps.links.onConnected(() => loop.wake());
};

/** Asks every node for its VMs. `nodes` have responded, and `awaited` have not and are not confirmed as off. */
const collectReports = async (deps: VmsDeps, signal: AbortSignal) => {
  const { generation, links } = deps;
  const suspension = createHaSuspensionStore(deps.etcd);
  const names = [...new Set([...(await deps.nodes(signal)).map(({ name }) => name), ...links.connectedNodes()])];
  const { getNode } = await suspension.readCluster(signal);
  const isOff = (node: string): boolean => isConfirmedOff(getNode(node), generation);
  // A former host can still run HA VMs, although a new host responds under its name.
  const unknown = await suspension.listUnknownNodes(generation, signal);
  const absent = names.filter((node) => !links.connectedNodes().includes(node) && !isOff(node));
  const awaited = new Set([...unknown, ...absent]);
  const nodes: string[] = [];
  const reports: Report[] = [];
  const ask = async (node: string): Promise<void> => {
    try {
      const { vms } = await links.call(
        { node, call: vmCalls.specs },
        {},
        { signal: withTimeout(signal, REPORT_TIMEOUT_MS) },
      );
      nodes.push(node);
      reports.push(...vms.map((vm) => ({ ...vm, node })));
    } catch (err) {
      deps.logger.debug({ node, err }, 'a node has not reported its VMs after the restore');
      if (!isOff(node)) awaited.add(node);
    }
  };
  if (awaited.size === 0) await Promise.all(links.connectedNodes().map(ask));
  return { nodes, awaited: [...awaited].sort(), reports };
};

/** Ends the unfinished work in all records, and marks those that their nodes do not confirm. Lists the differences. */
const markOutdatedRecords = async (deps: VmsDeps, pass: Pass, reports: readonly Report[]): Promise<void> => {
  const { store } = deps;
  // The nodes can hold higher tokens than the restored data knows.
  await deps.fencing.raiseAbove(
    maxRevision([0n, ...reports.flatMap((report) => [BigInt(report.fence), getOrder(report)])]),
  );
  const { getDigest } = await readSigner(deps, pass.signal);
  const reportsById = new Map<string, Report[]>();
  for (const report of reports) reportsById.set(report.spec.id, [...(reportsById.get(report.spec.id) ?? []), report]);
  const planned = store.cache.all().map((stored) => {
    const copies = reportsById.get(stored.value.spec.id) ?? [];
    const record = planRecord(stored.value, { copies, digest: getDigest(stored), vmOrder: pass.vmOrder });
    return { stored, record, copies };
  });
  const changes = [
    ...planned.flatMap(({ record, copies }) => (record.unconfirmedAbove ? describeUnconfirmed(record, copies) : [])),
    ...reports.filter(({ spec }) => store.cache.find('id', spec.id).length === 0).map(describeUnknown),
  ];
  await listChanges(pass, changes);
  const changed = planned.filter(({ stored, record }) => JSON.stringify(record) !== JSON.stringify(stored.value));
  for (let start = 0; start < changed.length; start += RECORDS_PER_TRANSACTION) {
    const batch: { stored: StoredVm; record: VmRecord }[] = changed.slice(start, start + RECORDS_PER_TRANSACTION);
    const compares = batch.map(({ stored }) => store.unchanged(stored.value.spec.name, stored.modRevision));
    await commitGuarded(pass, { compares, then: batch.map(({ record }) => store.put(record)) });
  }
};

const getOrder = ({ signed }: Report): bigint => BigInt(signed?.order ?? 0);

/** `digest` is that of the record. The copies are not verified here, because they only cause a closer look. */
const planRecord = (
  stored: VmRecord,
  {
    copies,
    digest,
    vmOrder,
  }: { readonly copies: readonly Report[]; readonly digest: string; readonly vmOrder: bigint },
): VmRecord => {
  const hasOpenTask = stored.task?.isDone === false;
  const record = { ...stored, task: hasOpenTask ? null : stored.task, change: failRestoredChange(stored) };
  const own = copies.find(({ node }) => node === record.node);
  let knownOrder = record.unconfirmedAbove === undefined ? vmOrder : BigInt(record.unconfirmedAbove);
  // A job sends its result to the node before it writes the record, so that copy has the record's own order.
  if (hasOpenTask && own?.signed && getOrder(own) <= knownOrder) knownOrder = getOrder(own) - 1n;
  const isNewer = (copy: Report): boolean => getOrder(copy) > knownOrder && copy.signed?.digest !== digest;
  if (own === undefined || own.status.state === 'migrating' || copies.some(isNewer))
    return { ...record, unconfirmedAbove: String(knownOrder) };
  return { ...record, unconfirmedAbove: undefined, desired: toDesiredState(own, record.desired) };
};

const toChange = ({ id, name }: { id: string; name: string }, action: RecordChange['action'], text: string) => ({
  key: id,
  kind: 'compute/vms',
  name,
  action,
  details: [text],
});

const describeUnconfirmed = ({ node, spec }: VmRecord, copies: readonly Report[]): RecordChange => {
  if (copies.length === 0)
    return toChange(
      spec,
      'kept',
      `No host has reported this VM, whose record names host ${node} and project ${spec.project}. It may have been deleted, changed or moved after the backup.`,
    );
  const found = copies.map((copy) => `Host ${copy.node} has it as ${copy.spec.name} (${copy.status.state}).`);
  return toChange(spec, 'adopted', `The record follows the VM. ${found.join(' ')}`);
};

const describeUnknown = ({ node, spec, status }: Report): RecordChange =>
  toChange(spec, 'adopted', `Host ${node} has this VM (${status.state}), which the restored data lacks.`);

/** A VM that several nodes have gets one entry. */
const listChanges = (pass: Pass, changes: readonly RecordChange[]): Promise<void> => {
  const byVm = new Map<string, RecordChange>();
  for (const change of changes)
    byVm.set(change.key, { ...change, details: [...(byVm.get(change.key)?.details ?? []), ...change.details] });
  const writes = [...byVm.values()].map((change) => toChangeWrite(pass.hold.id, toListedChange(change)));
  return writeInBatches(pass, writes, null);
};

/** Lists the VMs that could not be adopted, and ends the wait for the nodes. */
const finishPass = async (deps: VmsDeps, pass: Pass, nodes: readonly string[]): Promise<void> => {
  const unmanaged = nodes
    .flatMap(deps.unmanaged.listOn)
    .map((vm) =>
      toChange(
        vm,
        'adopted',
        `The VM on host ${vm.node} stays unmanaged (${vm.reason}). Unless you adopt the VM, its NICs are blocked after the hold.`,
      ),
    );
  await listChanges(pass, unmanaged);
  const { modRevision: _, ...review } = pass.hold;
  const counts = countChanges(await readAllChanges(deps.etcd, review.id, pass.signal));
  // The operations are outdated too. For example, a VM may use the volumes of an in-place restore by now.
  const { prefix } = keysForKind('compute/operations');
  await commitGuarded(pass, {
    compares: [],
    then: [
      { kind: 'put', key: keys.reviewState, value: reviewCodec.encode({ ...review, counts, vmOrder: undefined }) },
      { kind: 'delete', key: prefix, through: `${prefix}${LAST_CHARACTER}` },
    ],
  });
};
