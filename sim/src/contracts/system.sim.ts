import assert from 'node:assert/strict';
import { mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { writeFileAtomic } from '@quorate/kit/atomic-file';
import { runOn } from '../cluster/api';
import { cutPower } from '../faults';
import { Host } from '../kernel/host';
import { scenario } from '../scenario';
import { note } from '../timeline';
import { systemContract } from './system';

scenario('the models of Node.js and Linux keep their contract', async () => {
  for (const [title, run] of Object.entries(systemContract)) {
    note(title);
    await run(await mkdtemp('/tmp/'));
  }
});

scenario('a power cut keeps flushed files, and loses the data and the names that were not flushed', async () => {
  const host = new Host('host', '10.0.0.1');
  host.powerOn();
  await runOn(host, async () => {
    await writeFile('/mnt/unflushed', 'data');
    await writeFileAtomic('/mnt/flushed', 'data');
    await writeFile('/mnt/recent', 'data');
  });
  cutPower(host)();
  const read = async () =>
    Promise.all((await readdir('/mnt')).map(async (name) => `${name}=${await readFile(`/mnt/${name}`)}`));
  assert.deepEqual(await runOn(host, read), ['flushed=data', 'unflushed=']);
});
