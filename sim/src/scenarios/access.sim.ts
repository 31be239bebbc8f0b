import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { freezeProcess, isolate } from '../faults';
import { sleep } from '../kernel/world';
import { SECOND, scenario, until } from '../scenario';
import { approveRejoins, recover } from '../workloads/recovery';

scenario('a replica that returns accepts no write with a token that was revoked in its absence', async () => {
  const cluster = await startCluster();
  const { token, plaintext } = await cluster.api.access.tokens.create.mutate({ name: 'stolen', role: 'operator' });
  const follower = await until('there is a follower', () => cluster.hosts.find((host) => host !== cluster.leader));
  await sleep(SECOND);
  const { kv, jobs } = cluster.connect([follower], plaintext);
  const enqueue = (kind: string) => jobs.enqueue.mutate({ kind });
  // The next job of this kind is authorized with the records that these requests have read.
  for (let count = 0; count < 3; count += 1) await enqueue('mail.send');
  const repair = freezeProcess(await until('etcd runs', () => follower.etcdProcess));
  await cluster.leader?.admin.access.tokens.revoke.mutate({ id: token.id });
  const writes = [kv.put.mutate({ key: 'stolen', value: '' }), enqueue('http.request'), enqueue('mail.send')];
  const rejections = writes.map((write) => assert.rejects(write, /the API token has expired or was revoked/));
  await Promise.all([...rejections, sleep(SECOND).then(repair)]);
});

scenario('old replicas that have formed a quorum accept no revoked token once they know of the recovery', async () => {
  const cluster = await startCluster();
  const { token, plaintext } = await cluster.api.access.tokens.create.mutate({ name: 'stolen', role: 'operator' });
  const survivor = await until('there is a leader', () => cluster.leader);
  const lost = cluster.hosts.filter((host) => host !== survivor);
  const read = () => cluster.connect(lost, plaintext).kv.list.query({ consistency: 'local' });
  await Promise.all(lost.map(({ daemon }) => daemon.stop()));
  await until('the cluster is recovered', () => recover(survivor));
  await survivor.admin.access.tokens.revoke.mutate({ id: token.id });
  const repair = isolate(survivor);
  for (const { daemon } of lost) daemon.start();
  await until('the old replicas have a quorum', () => cluster.connect(lost).kv.list.query({})).then(repair);
  await until('both ask to rejoin', async () => (await survivor.admin.cluster.rejoins.query()).rejoins.length === 2);
  await assert.rejects(read);
  await until('both have rejoined', () => approveRejoins(cluster, survivor));
  await cluster.untilHealthy();
  await assert.rejects(read);
});
