/** Collects what the safety check needs, and plans an operation. */
import type { HostOperationPlan, PlanHostOperationInput, PlannedHost } from '@quorate/core/api/host-operations';
import type { DrainedVm } from '@quorate/core/api/nodes';
import { AppError } from '@quorate/core/errors/app-error';
import { evaluateHostSafety, findHostWarnings, type HostSafety } from '@quorate/core/hosts/safety';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { hasMountedPool } from '../../networks/protected-endpoints';
import { type ClusterHost, findHost } from '../../nodes/host-service/cluster-hosts';
import type { HostRecord } from '../../nodes/host-service/reports';
import { createVmsStore } from '../../resources/definitions/vm';
import type { OperationsDeps } from './deps';
import { listPendingRecoveries } from './external-ceph';
import { planUpgrade } from './upgrade';

/** A drain leaves stopped VMs where they are, because a copy would gain nothing. */
const keepsHostInUse = ({ isRunning, isBusy }: DrainedVm): boolean => isRunning || isBusy;

const planAllVms = async (deps: OperationsDeps, { name, node }: ClusterHost, signal: AbortSignal) =>
  node === null ? [] : (await deps.nodes.planDrain(name, signal)).vms;

/** Lists the VMs that keep a host in use. */
export const planDrain = async (deps: OperationsDeps, host: ClusterHost, signal: AbortSignal): Promise<DrainedVm[]> =>
  (await planAllVms(deps, host, signal)).filter(keepsHostInUse);

/** Checks whether a host can be taken out of service now. Throws the errors of etcd reads. */
export const checkHost = async (
  deps: OperationsDeps,
  host: ClusterHost,
  signal: AbortSignal,
): Promise<HostSafety & { readonly drain: DrainedVm[]; readonly stopped: DrainedVm[] }> => {
  const { duties, observer } = deps;
  const [quorum, nodes, planned, vms, pools] = await Promise.all([
    host.member && duties.checkRestart({ id: host.member.id, wait: 2_000 }, signal),
    deps.listNodes(signal),
    planAllVms(deps, host, signal),
    createVmsStore(deps.resources).read(signal),
    deps.listPools(signal),
  ]);
  const drain = planned.filter(keepsHostInUse);
  const stopped = planned
    .filter((vm) => !keepsHostInUse(vm))
    .map((vm): DrainedVm => ({ ...vm, to: null, method: 'stay', reason: 'it is not running' }));
  const shared = new Set(pools.filter(({ isShared }) => isShared).map(({ place }) => place.name));
  const inCeph = new Set(pools.filter(({ ceph }) => ceph !== undefined).map(({ place }) => place.name));
  const running = vms
    .all()
    .filter(({ value }) => value.desired === 'running' && value.lost === undefined)
    .map(({ name, value: { spec } }) => ({
      name,
      usesSharedPool: getAllDisks(spec).some(({ volume }) => shared.has(volume.pool.name)),
      usesCeph: getAllDisks(spec).some(({ volume }) => inCeph.has(volume.pool.name)),
      isRestoring: spec.restore !== undefined,
    }));
  const isInUse = running.some(({ usesCeph }) => usesCeph);
  const storageBlockers = await deps.storageGuards.findBlockers(host.name, signal, { isInUse });
  const { members, healthChecks } = observer.feed.get();
  const view = {
    name: host.name,
    isOnline: host.isOnline || host.node?.isAlive === true,
    members,
    healthChecks,
    quorum,
    // The mounts of a node without a pool serve no VM, and must not keep another host in service.
    nodes: nodes.map((node) => (hasMountedPool(node.name, pools) ? node : { ...node, nfsServers: [] })),
    drain,
    vms: running,
  };
  const { blockers, losesQuorum } = evaluateHostSafety(view);
  return { blockers: [...blockers, ...storageBlockers], losesQuorum, drain, stopped };
};

/**
 * Plans an operation. Every host is checked against the current state of the cluster, because the VMs of each host
 * return before the next host is drained.
 *
 * @throws AppError `NOT_FOUND`, or `INVALID_INPUT` if the host is missing or an upgrade names one.
 */
export const planOperation = async (
  deps: OperationsDeps,
  { kind, name }: PlanHostOperationInput,
  signal: AbortSignal,
): Promise<HostOperationPlan> => {
  if (name !== undefined && kind === 'upgrade')
    throw new AppError('INVALID_INPUT', { message: 'an upgrade applies to all hosts, so it must not name a host' });
  if (name === undefined && kind !== 'update' && kind !== 'upgrade')
    throw new AppError('INVALID_INPUT', { message: `a ${kind} requires the name of a host` });
  const all = await deps.listHosts(signal);
  const selected = name === undefined ? all.toSorted((a, b) => getRank(a) - getRank(b)) : [findHost(all, name)];
  const records = await deps.inventory.readRecords(signal);
  const observe = async (host: ClusterHost) => {
    const stored = records.get(host.name);
    // A host that has just joined or recovered has no current report.
    // Before an upgrade, root may have just installed packages on a replica.
    const isStale = stored?.problem !== null || (kind === 'upgrade' && host.member !== null);
    const needsReport = kind !== 'maintenance' && host.isOnline && isStale;
    return needsReport ? deps.inventory.refresh(host.name, signal) : stored;
  };
  if (kind === 'upgrade') {
    const describe = async (host: ClusterHost) => {
      const observed = await observe(host);
      const isUsable = findProblem(host, observed, false) === null;
      return { ...host, updates: isUsable ? (observed?.report?.updates ?? null) : null };
    };
    return planUpgrade(deps, await Promise.all(selected.map(describe)), signal);
  }
  const hosts: PlannedHost[] = [];
  for (const host of selected) {
    const observed = await observe(host);
    const updates = observed?.report?.updates ?? null;
    const problem = kind === 'maintenance' ? null : findProblem(host, observed, kind === 'update');
    const warnings = observed?.report ? findHostWarnings(observed.report.disks) : [];
    const common = { name: host.name, skipReason: null, blockers: [], warnings, losesQuorum: false, vms: [], updates };
    if (problem === null) {
      const { drain, stopped, ...safety } = await checkHost(deps, host, signal);
      const isStranded = host.node?.state === 'maintenance' && drain.some(({ method }) => method === 'stop');
      const stranded =
        'The host is in maintenance, so a stopped VM could not start there again. End the maintenance first.';
      hosts.push({
        ...common,
        ...safety,
        blockers: [...safety.blockers, ...(isStranded ? [stranded] : [])],
        vms: [...drain, ...stopped],
      });
    } else if (name === undefined) hosts.push({ ...common, skipReason: problem });
    else hosts.push({ ...common, blockers: [`Quorate cannot ${kind} ${host.name}: ${problem}.`] });
  }
  const included = selected.filter((_, index) => hosts[index]?.skipReason === null);
  const pending = await listPendingRecoveries(deps, included, signal);
  // A reboot or a maintenance may be what Ceph needs in order to recover, so only an update is blocked.
  const field = kind === 'update' ? 'blockers' : 'warnings';
  for (const host of hosts)
    host[field].push(...pending.filter(({ servers }) => servers.includes(host.name)).map(({ message }) => message));
  return { kind, hosts };
};

/** A faulty update shows on a host without a vote first. The leader is last, so that leadership changes only once. */
const getRank = ({ member }: ClusterHost): number =>
  Number(member?.role === 'voter') + Number(member?.isLeader ?? false);

const findProblem = (
  { isOnline }: ClusterHost,
  observed: Pick<HostRecord, 'problem' | 'report'> | undefined,
  needsApt: boolean,
): string | null => {
  if (!isOnline) return 'the host is offline';
  return observed?.problem?.message ?? (needsApt ? (observed?.report?.updates.readOnlyReason ?? null) : null);
};
