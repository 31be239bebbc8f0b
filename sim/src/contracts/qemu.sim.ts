import { mkdtemp } from 'node:fs/promises';
import { runOn } from '../cluster/api';
import { Host } from '../kernel/host';
import { installQemu } from '../models/qemu/programs';
import { scenario } from '../scenario';
import { note } from '../timeline';
import { qemuContract } from './qemu';
import { createQemuSubject } from './qemu-subject';

scenario('the models of QEMU and the watchdog keep their contract', async () => {
  const host = new Host('host', '10.0.0.1');
  installQemu(host);
  host.powerOn();
  await runOn(host, async () => {
    for (const [title, run] of Object.entries(qemuContract)) {
      note(title);
      const subject = await createQemuSubject(await mkdtemp('/var/lib/'), '/usr/bin');
      await run(subject).finally(subject.close);
    }
  });
});
