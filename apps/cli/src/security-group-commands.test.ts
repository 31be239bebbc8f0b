/** Tests `quorate network security-group` and `quorate network explain` against an API with fake VMs. */
import { OPERATOR_TOKEN } from '@quorate/daemon/api/testing/fake-access';
import { fakeServices } from '@quorate/daemon/api/testing/fake-services';
import { servePublic } from '@quorate/daemon/api/testing/serve-public';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

let server: Awaited<ReturnType<typeof servePublic>>;
beforeAll(async () => {
  server = await servePublic({ fake: fakeServices() });
});
afterAll(() => server.close());

const quorate = (line: string, ...rest: string[]) =>
  runCommand([...line.split(' '), ...rest, '--endpoint', server.url], { env: { QUORATE_TOKEN: OPERATOR_TOKEN } });
const explain = async (connection: string) => (await quorate(`network explain ${connection}`)).out;

describe('security groups', () => {
  it('are created, edited and deleted, and explain follows each change', async () => {
    const created = await quorate(
      'network security-group create logs -l app=logs --inbound',
      'tcp:80,514-515 from label:app',
    );
    expect(created.out).toMatch(
      /Inbound +tcp:80,514-515 from label:app\nOutbound +unrestricted\nNote: .*\nWarning: VM logs/,
    );
    expect(await explain('web1 logs:515')).toMatch(/is allowed.*"tcp:80,514-515 from label:app".*not enforced/s);
    expect(await explain('@proxy logs:22')).toMatch(/is denied.*require "tcp:22 from proxy"/s);
    await quorate('network security-group set --add logs --inbound', 'tcp:22 from proxy');
    await quorate('network security-group set logs --outbound none');
    expect(await explain('@proxy logs:22')).toContain('is allowed');
    expect(await explain('logs web1 --protocol icmp')).toContain('is denied');
    await quorate('network security-group set --remove logs --inbound', 'tcp:22 from proxy');
    expect((await quorate('network security-group list')).out).toMatch(
      /^logs +app=logs +1 +1 rule +nothing allowed +- +1$/m,
    );
    await quorate('network security-group delete logs --yes');
    expect(await explain('logs web1 --protocol icmp')).toContain('is allowed');
    expect(await explain('logs [2001:db8::1]:80')).toContain('IPv6 traffic cannot leave');
  });

  it.each([
    ['--inbound', 'tcp:22', 'the format is'],
    ['--inbound', 'tcp:22 to any', 'the format is'],
    ['--inbound', 'tcp: from any', 'a port must be'],
    ['--inbound', 'tcp:9-8 from any', 'a port must be'],
    ['--inbound', 'icmp:8 from any', 'only TCP and UDP'],
    ['--inbound', 'tcp from 10.0.0.5/8', 'must be a network address'],
    ['--inbound', 'tcp from 10.0.0', 'must be a network address'],
    ['--inbound', 'tcp from netwrok', 'not a valid peer'],
    ['--outbound', 'tcp to proxy', 'only in inbound rules'],
    ['--outbound', 'tcp:443 to any', 'does not restrict outbound traffic'],
  ])('reject the rule %s "%s"', async (option, rule, message) => {
    const { status, err } = await quorate('network security-group set --add db', option, rule);
    expect(status).not.toBe(0);
    expect(err).toContain(message);
  });
});
