import assert from 'node:assert/strict';
import { DEFAULT_STORAGE_POOL } from '@quorate/core/api/storage';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { startCephVmCluster } from '../cluster/ceph-vms';
import type { Cluster } from '../cluster/cluster';
import { createVm, requestVm, startVmCluster, untilRunning } from '../cluster/vms';
import { cutPower, hangDisk } from '../faults';
import { sleep } from '../kernel/world';
import { MINUTE, SECOND, scenario, until } from '../scenario';

type Change = { readonly name: string; readonly jobId: string | null; readonly generation?: number | undefined };

const untilSettled = ({ api }: Cluster, id: string) =>
  until(
    `job ${id} has ended`,
    async () => {
      const job = await api.jobs.show.query({ id });
      return isJobSettled(job.phase) && job;
    },
    10 * MINUTE,
  );

/** Waits as a command does. Returns "done", or else the error. */
const waitForOutcome = async (cluster: Cluster, { name, jobId, generation }: Change): Promise<string> => {
  if (jobId !== null) {
    const { phase, error } = await untilSettled(cluster, jobId);
    return phase === 'succeeded' ? 'done' : `${error?.message}`;
  }
  assert(generation !== undefined, 'a change without a job has a generation');
  const isFinished = async () => {
    const progress = await cluster.api.vms.wait.query({ name, generation });
    return progress.state !== 'pending' && progress;
  };
  const { state, message } = await until(`the change of ${name} has ended`, isFinished, 10 * MINUTE);
  return state === 'applied' ? 'done' : message;
};

scenario('operations on healthy hosts wait and succeed while the disk of a Ceph monitor hangs', async () => {
  const cluster = await startCephVmCluster();
  const { api } = cluster;
  const [healthy, other, faulty] = cluster.hosts;
  assert(healthy && other && faulty);
  const spec = { pool: DEFAULT_STORAGE_POOL, node: healthy.name };
  const stopped = ['start', 'start-ha', 'snapshot', 'resize', 'delete'];
  for (const name of [...stopped, 'stop', 'migrate'])
    await createVm(cluster, name, { ...spec, ha: name === 'start-ha' });
  for (const name of stopped) await waitForOutcome(cluster, await api.vms.stop.mutate({ name, force: true }));

  const repair = hangDisk(faulty);
  const requests = {
    create: requestVm(cluster, 'create', spec),
    start: api.vms.start.mutate({ name: 'start' }),
    'start-ha': api.vms.start.mutate({ name: 'start-ha' }),
    stop: api.vms.stop.mutate({ name: 'stop', force: true }),
    snapshot: api.vms.snapshot.mutate({ name: 'snapshot', snapshot: 'first' }),
    resize: api.vms.resize.mutate({ name: 'resize', sizeBytes: 2 ** 35 }),
    migrate: api.vms.migrate.mutate({ name: 'migrate', node: other.name }),
    delete: api.vms.delete.mutate({ name: 'delete', confirm: 'delete' }),
  };
  const outcomes = Promise.all(
    Object.entries(requests).map(async ([name, request]) => [name, await waitForOutcome(cluster, await request)]),
  );
  await sleep(40 * SECOND);
  repair();

  assert.deepEqual(
    await outcomes,
    Object.keys(requests).map((name) => [name, 'done']),
  );
  for (const name of ['create', 'start', 'start-ha', 'migrate']) await untilRunning(cluster, name);
});

scenario('a task that the failure of its host interrupts says what became of the VM', async () => {
  const cluster = await startVmCluster();
  const { api } = cluster;
  const [source, target] = cluster.hosts.toReversed();
  assert(source && target);
  for (const name of ['ha', 'plain']) await createVm(cluster, name, { node: source.name, ha: name === 'ha' });

  cutPower(source);
  const ha = await api.vms.migrate.mutate({ name: 'ha', node: target.name });
  const plain = await api.vms.snapshot.mutate({ name: 'plain', snapshot: 'first' });
  assert(ha.jobId !== null && plain.jobId !== null);

  const { error } = await untilSettled(cluster, ha.jobId);
  assert.equal(error?.code, 'TASK_INTERRUPTED');
  assert.match(
    error.message,
    /its host failed during the task\. .*(restarting VM ha|VM ha is running) on host host-[01]/,
  );
  assert.match(error.hint ?? '', /quorate vm show ha/);
  const id = plain.jobId;
  await until('the snapshot explains its wait', async () =>
    (await api.jobs.show.query({ id })).error?.message.includes(
      `down or unreachable until host ${source.name} returns`,
    ),
  );
});
