import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { freezeProcess } from '../faults';
import { sleep } from '../kernel/world';
import { expectedFailure, SECOND, until } from '../scenario';

expectedFailure('a replica that returns accepts no write with a token that was revoked in its absence', async () => {
  const cluster = await startCluster();
  const { token, plaintext } = await cluster.api.access.tokens.create.mutate({ name: 'stolen', role: 'operator' });
  const follower = await until('there is a follower', () => cluster.hosts.find((host) => host !== cluster.leader));
  await sleep(SECOND);
  const repair = freezeProcess(await until('etcd runs', () => follower.etcdProcess));
  await cluster.leader?.admin.access.tokens.revoke.mutate({ id: token.id });
  const write = cluster.connect([follower], plaintext).kv.put.mutate({ key: 'stolen', value: '' });
  await sleep(SECOND).then(repair);
  await assert.rejects(write);
});
