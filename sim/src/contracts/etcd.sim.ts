import { mkdtemp } from 'node:fs/promises';
import { runOn } from '../cluster/api';
import { Server } from '../cluster/server';
import { scenario } from '../scenario';
import { note } from '../timeline';
import { etcdContract } from './etcd';
import { startEtcdSubject } from './etcd-subject';

scenario('the model of etcd keeps its contract', async () => {
  const server = new Server(0);
  server.powerOn();
  await runOn(server, async () => {
    const binaries = { etcd: '/usr/bin/etcd', etcdutl: '/usr/bin/etcdutl', path: '/usr/bin' };
    const ports = Array.from({ length: 8 }, (_, index) => 2_000 + index);
    const subject = await startEtcdSubject({ directory: await mkdtemp('/var/lib/'), binaries, ports });
    for (const [title, run] of Object.entries(etcdContract)) {
      note(title);
      await run(subject);
    }
  });
});
