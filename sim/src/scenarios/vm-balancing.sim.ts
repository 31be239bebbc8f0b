/** The times are those of docs/guides/vm-migration.md. The daemon's `rounds.test.ts` covers whole days of load. */
import assert from 'node:assert/strict';
import type { Cluster } from '../cluster/cluster';
import { untilNoIncidents } from '../cluster/incidents';
import { untilTask } from '../cluster/tasks';
import { createVm, startVmCluster, untilNoLeftovers } from '../cluster/vms';
import { atFailpoint, cutPower, freezeProcess } from '../faults';
import { createRandom } from '../kernel/random';
import { sleep, world } from '../kernel/world';
import type { Guest } from '../models/qemu/guests';
import { QEMU_SYSTEM } from '../models/qemu/programs';
import { MINUTE, SECOND, scenario, until, untilEqual } from '../scenario';

const createTwoOnEachHost = async (cluster: Cluster): Promise<Guest[]> => {
  const guests: Guest[] = [];
  for (const { name: node } of cluster.hosts)
    for (const name of [`a-${node}`, `b-${node}`]) guests.push(await createVm(cluster, name, { ha: true, node }));
  return guests;
};

/** Lists the automatic migrations, newest first. */
const listMoves = async ({ api }: Cluster) =>
  (await api.tasks.list.query({})).items.filter(({ kind }) => kind === 'vm.balance');
const findObstacle = async ({ api }: Cluster) => (await api.vms.planRebalance.query({})).balancing.obstacle;

scenario('a returning host gets its share of idle VMs, one at a time and without a restart', async () => {
  const cluster = await startVmCluster();
  const guests = await createTwoOnEachHost(cluster);
  const countVms = () => cluster.hosts.map((host) => guests.filter(({ process }) => process?.host === host).length);
  const repair = cutPower(cluster.host(2));
  await untilEqual(countVms, [3, 3, 0]);
  await untilEqual(() => findObstacle(cluster), 'an incident is open');
  repair();
  await cluster.untilHealthy();
  await untilNoIncidents(cluster);
  const { items } = await cluster.api.tasks.list.query({ succeededJobs: true });
  const starters = items.flatMap(({ kind, startedBy }) => (kind === 'vm.start' ? [startedBy] : []));
  assert.deepEqual(starters, ['quorate', 'quorate'], 'the task log lists each failover once');
  const bootCounts = guests.map(({ bootCount }) => bootCount);
  await sleep(8 * MINUTE);
  assert.deepEqual(countVms(), [3, 3, 0]);
  await untilEqual(countVms, [2, 2, 2], 6 * MINUTE);
  await untilTask(cluster, { id: 'vm.balance', state: 'succeeded' });
  const [second, first, ...others] = await listMoves(cluster);
  assert.deepEqual([others, guests.map(({ bootCount }) => bootCount)], [[], bootCounts]);
  assert.ok(Date.parse(second?.startedAt ?? '') - Date.parse(first?.endedAt ?? '') >= MINUTE);
  assert.match(
    first?.notes.join() ?? '',
    /to balance the hosts, because host-\d has 192.* of memory allocated, and host-2/,
  );

  await cluster.api.ha.suspend.mutate({});
  assert.equal(await findObstacle(cluster), 'HA is suspended');
});

scenario('noisy but even load causes no migration, and a lasting CPU wait causes one', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const guests = await createTwoOnEachHost(cluster);
  const random = createRandom(world.seed, 'load');
  const countWrites = () => cluster.host(0).etcd?.state.store.revision;
  await sleep(MINUTE);
  const revision = countWrites();
  for (const endMs = world.nowMs + 15 * MINUTE; world.nowMs < endMs; await sleep(30 * SECOND))
    for (const guest of guests) guest.busyCpus = random.between(0, 7);
  assert.equal(countWrites(), revision ?? assert.fail(), 'nothing is written to etcd');
  assert.deepEqual([await listMoves(cluster), await findObstacle(cluster)], [[], null]);

  const setMode = (mode: string) => cluster.api.settings.update.mutate({ set: { 'vms.balancing': mode } });
  await setMode('suggest');
  for (const guest of guests) guest.busyCpus = guest.name.endsWith('host-0') ? 5 : 0;
  const isSuggested = async () =>
    (await cluster.api.cluster.status.query()).healthChecks.some(({ code }) => code === 'VM_BALANCE_SUGGESTED');
  await sleep(9 * MINUTE);
  await until('a migration is suggested', isSuggested, 8 * MINUTE);
  assert.deepEqual(await listMoves(cluster), []);
  await setMode('automatic');
  const { notes } = await untilTask(cluster, { id: 'vm.balance', state: 'succeeded' }, 6 * MINUTE);
  assert.match(notes.join(), /because host-0 has a CPU wait of 20%/);
  assert.equal(await isSuggested(), false);
  assert.ok(guests.every(({ bootCount }) => bootCount === 1));
});

scenario('a VM that has relieved its host does not return when its job has ended', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const busy: Guest[] = [];
  for (const name of ['a', 'b']) busy.push(await createVm(cluster, name, { ha: true, node: 'host-0' }));
  // These cannot move, so only the return of the migrated VM could even out the memory.
  for (const name of ['c', 'd']) await createVm(cluster, name, { ha: false, node: 'host-1' });
  for (const guest of busy) guest.busyCpus = 5;
  await untilTask(cluster, { id: 'vm.balance', state: 'succeeded' }, 20 * MINUTE);
  for (const guest of busy) guest.busyCpus = 0;
  await sleep(45 * MINUTE);
  assert.equal((await listMoves(cluster)).length, 1);
});

scenario('a VM in an overlay network moves if it has no connection to the outside', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  for (const name of ['a', 'b'])
    await createVm(cluster, name, { ha: true, node: 'host-0', nics: [{ network: 'default' }] });
  await sleep(20 * MINUTE);
  assert.equal((await listMoves(cluster)).length, 1);
});

scenario('long: a day of noisy but even load causes no migration', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 2 });
  const guests = await createTwoOnEachHost(cluster);
  const random = createRandom(world.seed, 'load');
  for (let hour = 1; hour <= 24; hour += 1) {
    for (const endMs = world.nowMs + 60 * MINUTE; world.nowMs < endMs; await sleep(30 * SECOND))
      for (const guest of guests) guest.busyCpus = random.between(0, 7);
    assert.deepEqual([hour, await listMoves(cluster), await findObstacle(cluster)], [hour, [], null]);
  }
});

scenario('an automatic migration is canceled when another operation starts, and its guest keeps running', async () => {
  const cluster = await startVmCluster({ replicas: 1, nodes: 1 });
  const guests: Guest[] = [];
  for (const name of ['a', 'b']) guests.push(await createVm(cluster, name, { ha: true, node: 'host-0' }));
  // The migration waits for the frozen process on its target.
  const trap = atFailpoint(cluster.replicas, 'migration.prepared', () =>
    freezeProcess(cluster.host(1).findProcesses(QEMU_SYSTEM)[0] ?? assert.fail()),
  );
  await until('a migration has started', trap.hasFired, 12 * MINUTE);
  const { caFingerprint } = await cluster.api.cluster.status.query();
  await cluster.api.ca.start.mutate({ confirm: caFingerprint, hold: true });
  const { notes } = await untilTask(cluster, { id: 'vm.balance', state: 'canceled' }, 10 * SECOND);
  assert.match(notes.join(), /Canceled, because the .* has not ended/);
  trap.repair();
  await untilNoLeftovers(cluster);
  for (const { process, bootCount } of guests) assert.deepEqual([process?.host.name, bootCount], ['host-0', 1]);
});
