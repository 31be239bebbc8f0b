/** Tests `quorate ha` against an API in which node n2 is unreachable. */
import { ADMIN_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeHa } from '@quorate/daemon/api/testing/fake-ha';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { expect, it, onTestFinished } from 'vitest';
import { runCommand } from './testing/run-command';

const connect = async () => {
  const { url, close } = await servePublic({ fake: fakeServices({ ha: fakeHa('n2') }) });
  onTestFinished(close);
  return (line: string) =>
    runCommand(['ha', ...line.split(' '), '--endpoint', url], { env: { QUORATE_TOKEN: ADMIN_TOKEN } });
};

it('fails and names the node while the suspension is not active', async () => {
  const quorate = await connect();
  const result = await quorate('suspend --reason cabling --wait-seconds 0');
  expect(result).toMatchObject({ status: 75, err: expect.stringContaining('have not confirmed: n2') });
  expect((await quorate('status')).out).toMatch(/HA is suspending.*administrator.*cabling.*n2 +no/s);
});

it('declares a node off only after a confirmation, and resumes', async () => {
  const quorate = await connect();
  await quorate('suspend --no-wait');
  expect((await quorate('confirm-off n2')).err).toContain('requires confirmation');
  expect(JSON.parse((await quorate('confirm-off n2 --yes --json')).out)).toMatchObject({ state: 'suspended' });
  expect((await quorate('resume --holder other')).err).toContain('there is no hold named other');
  expect(await quorate('resume')).toMatchObject({ status: 0, out: expect.stringContaining('HA is armed') });
});
