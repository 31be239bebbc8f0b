import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { servePublic } from '../testing/serve-public';

it('offers only the listed files, without credentials, and explains a missing one', async () => {
  const downloadsDir = await mkdtemp(path.join(tmpdir(), 'downloads-'));
  onTestFinished(() => rm(downloadsDir, { recursive: true }));
  await writeFile(path.join(downloadsDir, 'quorate.mjs'), 'the CLI');
  await writeFile(path.join(downloadsDir, 'build.json'), '{}');
  const { url, close } = await servePublic({ downloadsDir });
  onTestFinished(close);

  const cli = await fetch(`${url}/downloads/quorate`);
  expect(cli.headers.get('content-disposition')).toBe('attachment; filename="quorate"');
  expect(await cli.text()).toBe('the CLI');
  expect((await fetch(`${url}/downloads/build.json`)).status).toBe(404);
  const missing = await fetch(`${url}/downloads/quorate-client.tgz`);
  expect([missing.status, await missing.text()]).toEqual([404, expect.stringContaining('npm run build')]);
});
