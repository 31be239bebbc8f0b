import assert from 'node:assert/strict';
import { hasCode } from '../cluster/api';
import { addBmcs } from '../cluster/bmcs';
import { startCluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { jumpClock } from '../faults';
import { BMC_LOGIN, getBmc } from '../models/bmc';
import { installHostService } from '../models/host-service/install';
import { MINUTE, scenario, until } from '../scenario';

scenario('a BMC powers only its own host, and only while the others have a quorum', async () => {
  const cluster = await startCluster({ install: [installHostService] });
  const { hostBmcs } = cluster.api;
  const leader = cluster.leader ?? assert.fail();
  const [first = assert.fail(), second = assert.fail()] = cluster.hosts.filter((host) => host !== leader);
  const { name } = first;
  const login = { name, protocol: 'ipmi', address: getBmc(first).address, ...BMC_LOGIN } as const;
  await assert.rejects(hostBmcs.set.mutate({ ...login, password: 'wrong' }), hasCode('BMC_FAILED'));
  await assert.rejects(hostBmcs.set.mutate({ ...login, address: 'a -o off' }), hasCode('INVALID_INPUT'));
  await addBmcs(cluster);
  const foreign = { ...login, address: getBmc(second).address, allowUnverified: true };
  await assert.rejects(hostBmcs.set.mutate(foreign), new RegExp(`belongs to ${second.name}`));
  await assert.rejects(hostBmcs.set.mutate({ name, address: '10.2.0.99' }), /password is required/);
  const power = async (input: Parameters<typeof hostBmcs.power.mutate>[0], state: 'succeeded' | 'failed') =>
    untilTask(cluster, { id: (await hostBmcs.power.mutate(input)).id, state });

  // The leader cuts its own power, and the next leader restores it.
  await power({ name: leader.name, action: 'cycle' }, 'succeeded');
  assert.equal(leader.bootCount, 2);
  await cluster.untilHealthy();

  getBmc(first).behavior = 'ignores';
  await power({ name, action: 'off', force: true }, 'failed');
  getBmc(first).behavior = 'works';
  await power({ name, action: 'off', force: true }, 'succeeded');
  assert.equal((await hostBmcs.getPower.query({ name })).power, 'off');
  await until('the host counts as down', async () => !(await cluster.api.hosts.get.query({ name })).isOnline);
  await assert.rejects(hostBmcs.power.mutate({ name: second.name, action: 'off', force: true }), /no quorum without/);
  await power({ name, action: 'on' }, 'succeeded');
  await cluster.untilHealthy();

  // DHCP gives the address to another BMC.
  const { address } = getBmc(second);
  getBmc(second).address = login.address;
  getBmc(first).address = address;
  assert.equal((await power({ name, action: 'off', force: true }, 'failed')).failure?.code, 'BMC_MISMATCH');
  assert.deepEqual(getBmc(second).commands, []);
  const audit = JSON.stringify(await cluster.api.audit.list.query({}));
  assert.ok(audit.includes('hostBmcs.set') && !audit.includes(BMC_LOGIN.password));

  const isReported = async () =>
    (await cluster.api.cluster.status.query()).healthChecks.some(({ code }) => code === 'HOST_BMC_FAILED');
  assert.equal(await isReported(), false);
  for (const host of cluster.hosts) jumpClock(host, 24 * 60 * MINUTE);
  await until('the daily check fails', isReported, 6 * MINUTE);
  getBmc(first).address = login.address;
  getBmc(second).address = address;
  for (const host of [first, second]) await hostBmcs.test.mutate({ name: host.name });
  await until('the health check passes', async () => !(await isReported()));
});
