/**
 * Collects the facts for the health checks about VMs, storage pools and VM backups. Every replica does this on its own
 * and writes nothing. The loops read nothing while the cluster has no nodes. See DESIGN.md.
 */
import { isDeepStrictEqual } from 'node:util';
import type { NodeLinks } from '@quorate/agent/client/links';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import type { IncidentFacts } from '@quorate/core/incidents/problems';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { pluralize } from '@quorate/core/text/format';
import { coalesce } from '@quorate/kit/coalesce';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { WithJobsStores } from '../../jobs/stores';
import { findUnenforcedVms } from '../../networks/security-groups/enforcement';
import { findExceededQuotas } from '../../resources/admission/usage';
import { createSecurityGroupsStore } from '../../resources/definitions/security-group';
import { createVmsStore, type VmsStore } from '../../resources/definitions/vm';
import { createRepositoriesStore, sortVmBackups } from '../../resources/definitions/vm-backup';
import { getVmBackupIndex, readLatestBackups } from '../../resources/definitions/vm-backup-index';
import { createPoliciesStore } from '../../resources/definitions/vm-backup-policy';
import { findExposedNodes } from '../../storage/pools/backup-exposure';
import type { KnownPool } from '../../storage/pools/deps';
import { describeLocation } from '../../vm-backups/locations';
import { readBackupSchedules } from '../../vm-backups/policies/coverage';
import { findOverduePolicyVms, selectUnscheduledVms } from '../../vm-backups/policies/overdue';
import { getScrubState, isScrubOverdue } from '../../vm-backups/scrub-plan';
import { findMissingMaintenance } from '../../vm-backups/trusted-hosts/health';
import { listHaPools } from '../../vms/state/admission';
import { findCapacityProblems } from './capacity';
import { renderOverdueMetrics } from './metrics';
import { createPoolMonitor } from './pool-monitor';
import { createOutageTracker } from './vm-outages';
import { findOverdueBackups, findVmProblems } from './vm-problems';

type HealthContext = Pick<
  ServiceContext,
  'clock' | 'config' | 'logger' | 'observer' | 'resources' | 'searchPath' | 'self' | 'signal' | 'untilServing'
> &
  WithJobsStores & {
    readonly setComputeProblems: (problems: Partial<PublishedFacts>) => void;
    readonly setIncidentFacts: (facts: Partial<IncidentFacts>) => void;
  };

type HealthDeps = {
  readonly links: NodeLinks;
  /** Returns the nodes, from memory once they are loaded. */
  readonly listNodes: (signal: AbortSignal) => Promise<readonly NodeInfo[]>;
  readonly listPools: (signal: AbortSignal) => Promise<readonly KnownPool[]>;
  readonly readReplicatedPool: (signal: AbortSignal) => Promise<{ readonly name: string } | null>;
  readonly findUnavailableImages: (signal: AbortSignal) => Promise<PublishedFacts['IMAGE_UNAVAILABLE']>;
};

/** The VMs are evaluated at most once in this time, however many of them change. */
const DEBOUNCE_MS = 2_000;
const STORED_STATE_INTERVAL_MS = 10_000;
const POOL_ROUND_INTERVAL_MS = 4_000;
const OVERDUE_INTERVAL_MS = 30_000;
const IMAGES_INTERVAL_MS = 60_000;

const needsNoNodes = (code: string): boolean => code === 'SITE_BACKUP_INCOMPLETE' || code.startsWith('HOST_');

/** Starts the background loops, which run until the replica stops. `publish` adds the facts of another service. */
export const startComputeHealth = (context: HealthContext, deps: HealthDeps) => {
  const { links, listNodes, listPools } = deps;
  const { clock, config, logger, observer, signal } = context;
  const vms = createVmsStore(context.resources);
  const groups = createSecurityGroupsStore(context.resources);
  const poolMonitor = createPoolMonitor({ links, clock });
  const findOverdue = createOverdueFinder(context, vms);
  let problems: Partial<PublishedFacts> = {};
  const replaceProblems = (next: Partial<PublishedFacts>): void => {
    if (isDeepStrictEqual(next, problems)) return;
    problems = next;
    context.setComputeProblems(next);
    observer.rebuildStatus();
  };
  const publish = (changes: Partial<PublishedFacts>): void => replaceProblems({ ...problems, ...changes });

  let hasNodes = false;
  const findVmFacts = createVmFactFinder(context, vms, () => evaluateVms());
  const evaluateVms = coalesce(
    // Without nodes, the first one may have joined since the last tick.
    (): void => (hasNodes ? publish(findVmFacts()) : loop.wake()),
    { everyMs: DEBOUNCE_MS, isLazy: true, signal },
  );
  signal.addEventListener('abort', vms.subscribe(evaluateVms), { once: true });
  let haPools = new Set<string>();
  let replicatedPool: string | undefined;
  const publishPools = coalesce(
    () =>
      publish({ ...poolMonitor.getProblems(replicatedPool), POOL_MOUNT_UNSAFE: poolMonitor.getUnsafeMounts(haPools) }),
    { everyMs: DEBOUNCE_MS, signal },
  );

  let lastInputs: readonly unknown[] = [];
  let overdueCheck: { readonly version: unknown; readonly dueAtMs: number } | null = null;
  const readStoredState = async (runSignal: AbortSignal): Promise<void> => {
    await context.untilServing(runSignal);
    const version = observer.changes.get();
    const nodes = await listNodes(runSignal);
    hasNodes = nodes.length > 0;
    if (!hasNodes) {
      poolMonitor.setPools([]);
      context.setIncidentFacts({ outages: [] });
      lastInputs = [];
      return replaceProblems(Object.fromEntries(Object.entries(problems).filter(([code]) => needsNoNodes(code))));
    }
    const [cache, pools] = await Promise.all([vms.read(runSignal), listPools(runSignal), groups.read(runSignal)]);
    const securityGroups = groups.definitions();
    publish({ VM_FIREWALL_NOT_ENFORCED: findUnenforcedVms(cache, { groups: securityGroups, nodes }) });
    const resources = cache.all();
    // The cache returns the same array until a record changes.
    if (resources !== lastInputs[0] || !isDeepStrictEqual([nodes, pools, securityGroups], lastInputs.slice(1))) {
      replicatedPool = (await deps.readReplicatedPool(runSignal))?.name;
      lastInputs = [resources, nodes, pools, securityGroups];
      // A node that is not ready has its own health check.
      const alive = new Set(nodes.filter(({ isAlive }) => isAlive).map(({ name }) => name));
      poolMonitor.setPools(pools.map((pool) => ({ ...pool, nodes: pool.nodes.filter((node) => alive.has(node)) })));
      poolMonitor.setNodes(nodes);
      haPools = new Set(resources.flatMap(({ value }) => listHaPools(value.spec)));
      evaluateVms();
      publishPools();
      checkPools();
      publish({ NODE_KVM_UNAVAILABLE: findKvmFailures(nodes), NODE_WATCHDOG_FAILED: findWatchdogFailures(nodes) });
      const overcommit = { memory: config.vms.memory_overcommit_ratio, cpu: config.vms.cpu_overcommit_ratio };
      const cluster = { vms: resources, nodes, pools, overcommit, securityGroups };
      publish({ VM_HA_CAPACITY_LOW: await findCapacityProblems(cluster) });
    }
    publish(await findRepositoryProblems(context, { nodes, pools }, runSignal));
    publish({ PROJECT_OVER_QUOTA: await findExceededQuotas(context.resources, runSignal) });
    if (clock.monotonic() < (overdueCheck?.dueAtMs ?? 0)) return;
    publish({ VM_BACKUP_OVERDUE: await findOverdue(runSignal) });
    overdueCheck = { version, dueAtMs: clock.monotonic() + OVERDUE_INTERVAL_MS };
  };
  const checkPools = (): void => {
    for (const check of poolMonitor.checkDuePools()) void check.then(publishPools);
  };
  const isOverdueCheckBehind = (): boolean => hasNodes && overdueCheck?.version !== observer.changes.get();
  const pause = { until: observer.changes, unless: isOverdueCheckBehind };
  const everyMs = STORED_STATE_INTERVAL_MS;
  const loop = runLoop({ name: 'compute-health', everyMs, pause, signal, logger, run: readStoredState });
  // This loop needs no quorum and must run while the cluster is idle.
  runLoop({ name: 'pool-health', everyMs: POOL_ROUND_INTERVAL_MS, signal, logger, run: checkPools });
  const checkImages = async () => hasNodes && publish({ IMAGE_UNAVAILABLE: await deps.findUnavailableImages(signal) });
  runLoop({ name: 'image-health', everyMs: IMAGES_INTERVAL_MS, signal, logger, run: checkImages });
  return { publish, listPoolUsage: poolMonitor.listUsage, metricsText: () => renderOverdueMetrics(problems) };
};

/** Creates the function that finds the facts of the checks about VMs. It also passes their outages to the incidents. */
const createVmFactFinder = (
  { clock, setIncidentFacts, signal }: HealthContext,
  vms: VmsStore,
  evaluateAgain: () => void,
) => {
  const tracker = createOutageTracker(clock);
  let outages: IncidentFacts['outages'] = [];
  /** A healthy VM is evaluated again only after it has changed. */
  let due = new Set(vms.cache.all().map(({ name }) => name));
  const unsubscribe = vms.subscribe(({ name, before, after }) => {
    due.add(name);
    const outage = tracker.noteChange(before?.value, after?.value);
    if (outage === null) return;
    // The VM's former node no longer lists the VM, so its incident must not wait for the next evaluation.
    outages = [...outages.filter(({ vm }) => vm !== outage.vm), outage];
    setIncidentFacts({ outages });
  });
  signal.addEventListener('abort', unsubscribe, { once: true });
  return (): Partial<PublishedFacts> => {
    const records = [...due].sort().flatMap((name) => vms.cache.get(name)?.value ?? []);
    const problems = findVmProblems(records, vms.cache.status, clock.now());
    const facts = tracker.evaluate(records, vms.cache.status);
    if (tracker.isWaiting()) evaluateAgain();
    ({ outages } = facts);
    setIncidentFacts(facts);
    const unhealthy = [...Object.values(problems), outages].flatMap((items) => items.map(({ vm }) => vm));
    due = new Set([...unhealthy, ...tracker.listFollowed()]);
    const { VM_BACKUP_FAILED: _, ...failures } = problems;
    const listed = new Set(Object.values(failures).flatMap((items) => items.map(({ vm }) => vm)));
    return { ...problems, VM_UNAVAILABLE: outages.filter(({ vm }) => !listed.has(vm)) };
  };
};

/**
 * Returns the repositories with backups that are corrupt or failed their last check, that are not maintained, or
 * that a node which is not trusted can delete.
 */
const findRepositoryProblems = async (
  context: HealthContext,
  { nodes, pools }: { readonly nodes: readonly NodeInfo[]; readonly pools: readonly KnownPool[] },
  signal: AbortSignal,
) => {
  const { clock, resources } = context;
  const exposed: PublishedFacts['VM_BACKUP_REPOSITORY_EXPOSED'][number][] = [];
  const corrupt: PublishedFacts['VM_BACKUP_REPOSITORY_CORRUPT'][number][] = [];
  const unchecked: PublishedFacts['VM_BACKUP_MAINTENANCE_FAILING'][number][] = [];
  for (const { value } of await createRepositoriesStore(resources.etcd).all(signal)) {
    const entries = await getVmBackupIndex(resources).listInRepository(value.id, signal);
    if (entries.length === 0) continue;
    const repository = { id: value.id, location: describeLocation(value.place) };
    const backups = sortVmBackups(entries)
      .filter(({ phase, isCorrupt }) => phase === 'kept' && isCorrupt)

      .map(({ name, vmName }) => ({ id: name, vm: vmName }));
    if (value.lastCheck?.isIntact === false || backups.length > 0) corrupt.push({ ...repository, backups });
    const oldestMs = entries.reduce((oldest, { takenAtMs }) => Math.min(oldest, takenAtMs), Infinity);
    if (isScrubOverdue(getScrubState(value), oldestMs, clock.now())) unchecked.push(repository);
    if (value.place.kind !== 'node') continue;
    const exposedTo = findExposedNodes({ pools, nodes }, { name: value.place.pool.name, node: value.place.node });
    if (exposedTo.length > 0) exposed.push({ id: value.id, pool: value.place.pool.name, nodes: exposedTo });
  }
  return {
    VM_BACKUP_REPOSITORY_CORRUPT: corrupt,
    VM_BACKUP_MAINTENANCE_FAILING: [...(await findMissingMaintenance(context, nodes, signal)), ...unchecked],
    VM_BACKUP_REPOSITORY_EXPOSED: exposed,
  };
};

const findKvmFailures = (nodes: readonly NodeInfo[]): PublishedFacts['NODE_KVM_UNAVAILABLE'] =>
  nodes.flatMap(({ name, isAlive, kvmFailure, vmsAwaitingKvm = 0 }) => {
    if (!isAlive || (!kvmFailure && vmsAwaitingKvm === 0)) return [];
    const awaiting = `KVM works now, but ${pluralize(vmsAwaitingKvm, 'emulated VM')} must be stopped and started`;
    return [{ node: name, reason: kvmFailure ?? awaiting }];
  });

const findWatchdogFailures = (nodes: readonly NodeInfo[]): PublishedFacts['NODE_WATCHDOG_FAILED'] =>
  nodes.flatMap(({ name, isAlive, watchdogFailure: reason }) => (isAlive && reason ? [{ node: name, reason }] : []));

/** Creates the function that finds overdue backups. It reads the backup records only if a policy or schedule exists. */
const createOverdueFinder = ({ clock, resources, stores }: HealthContext, { cache }: VmsStore) => {
  const backups = getVmBackupIndex(resources);
  return async (signal: AbortSignal): Promise<PublishedFacts['VM_BACKUP_OVERDUE']> => {
    if (cache.all().length === 0) return [];
    const [schedules, policies] = await Promise.all([
      readBackupSchedules(stores.schedules, signal),
      createPoliciesStore(resources).read(signal),
    ]);
    if (schedules.length + policies.all().length === 0) return [];
    const getLatestBackups = await readLatestBackups(backups, clock.now(), signal);
    const nowMs = clock.now();
    const vms = cache.all().map(({ name, metadata: { labels }, value: { spec } }) => ({
      id: spec.id,
      name,
      project: spec.project,
      labels,
      createdAt: spec.createdAt,
      needsBackup: spec.needsBackup,
      backups: getLatestBackups(spec)?.byPolicy,
    }));
    const withRuns = policies.all().map(({ name, value }) => ({ ...value, lastRun: policies.status(name).report }));
    const active = schedules.filter(({ isPaused }) => !isPaused);
    const paused = schedules.filter(({ isPaused }) => isPaused);
    // What is paused is reported only for the VMs that nothing else backs up.
    const unscheduled = selectUnscheduledVms(vms, { policies: withRuns, schedules: active });
    const overdue = [
      ...findOverdueBackups(active, vms, nowMs),
      ...findOverdueBackups(paused, unscheduled, nowMs),
      ...withRuns.flatMap((policy) => findOverduePolicyVms(policy, policy.spec.isPaused ? unscheduled : vms, nowMs)),
    ];
    // The health check counts VMs, so each VM is listed once.
    return [...new Map(overdue.map((entry) => [entry.vm, entry])).values()];
  };
};
