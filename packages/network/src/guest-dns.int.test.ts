// Compares what a guest resolves with what its host resolves.
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { findDhcpSkipReason, startDhcpClient } from './testing/dhcp-client';
import { findSkipReason, type TestNamespace } from './testing/namespaces';
import { startTestNetwork, type TestGuest, type TestNetwork } from './testing/test-network';

const [COMPANY, PUBLIC, CLOSED, SILENT, FAILING] = [101, 102, 103, 104, 105].map((last) => `192.0.2.${last}`);
/** The company's server, behind a relay that makes it slower than the public server. */
const BACKEND = '127.0.0.99';
const RELAY = `const server = dgram.createSocket('udp4').on('message', (query, client) => {
  const relay = dgram.createSocket('udp4').on('message', (reply) => {
    relay.close(); setTimeout(() => server.send(reply, client.port, client.address), 20); });
  relay.send(query, 53, '${BACKEND}');
}).bind(53, '${COMPANY}');
const failing = dgram.createSocket('udp4').on('message', (query, client) => {
  query[2] |= 128; query[3] = 130; failing.send(query, client.port, client.address); }).bind(53, '${FAILING}');
dgram.createSocket('udp4').bind(53, '${SILENT}');
net.createServer((client) => client.on('error', () => {}).pipe(net.connect(53, '${BACKEND}')).on('error', () => {}).pipe(client))
  .listen(53, '${COMPANY}', () => console.log('ready'));`;
const DNSMASQ = 'exec dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --bind-interfaces --local=/#/';
const POLL = { timeout: 60_000 };
const skipReason = findSkipReason();
let network: TestNetwork;
let guest: TestGuest;
let serial = 0;

/** Sends each query only once, so that a repeated query cannot hide a server that does not respond. */
const resolve = (from: TestNamespace, name: string, options = '') =>
  from.sh(`RES_OPTIONS='attempts:1 timeout:3 ${options}' getent ahostsv4 ${name} | head -1 | cut -d' ' -f1`);
const resolveNew = (domain: string) => resolve(guest, `name${++serial}.${domain}`);
/** Returns the address of a new name, or an error code. The code is ETIMEOUT if the guest gets no response. */
const queryNew = () =>
  guest.sh(`'${process.execPath}' -e "new dns.Resolver({ tries: 1, timeout: 3000 })
    .resolve4('name${++serial}.example', (error, found) => console.log(error?.code ?? found[0]))"`);
const resolveAddress = (address: string) => guest.sh(`getent hosts ${address} | awk '{ print $2 }'`);
const writeHostFile = (file: string, lines: readonly string[]) =>
  network.host(1).sh(`echo '${lines.join('\n')}' >${network.host(1).dir}/${file}`);
const useServers = async (...servers: (string | undefined)[]) => {
  await writeHostFile('resolv.conf', [...servers.map((server) => `nameserver ${server}`), 'search corp.example']);
  await network.apply();
};
const expectCompanyNames = async () => {
  await expect.poll(() => resolveNew('corp.example'), POLL).toBe('10.1.2.3');
  for (let round = 0; round < 10; round += 1) expect(await resolveNew('corp.example')).toBe('10.1.2.3');
};

beforeAll(async () => {
  if (skipReason !== null) return;
  network = await startTestNetwork({ hostCount: 1 });
  guest = await network.addGuest('web', 1);
  const { lan } = network;
  await lan.sh(`for last in 101 102 103 104 105; do ip address add 192.0.2.$last/24 dev lan; done`);
  const many = '$(for last in $(seq 120); do echo --host-record=many.example,10.1.3.$last; done)';
  const company = `--address=/corp.example/10.1.2.3 --host-record=printer.example,printer,10.1.2.4 ${many}`;
  await Promise.all([
    lan.start(`${DNSMASQ} --listen-address=${BACKEND} --local-ttl=3600 ${company}`, 'started'),
    lan.start(`${DNSMASQ} --listen-address=${PUBLIC} --local-ttl=3600 --address=/example/203.0.113.1`, 'started'),
    lan.start(`exec '${process.execPath}' -e "${RELAY}"`, 'ready'),
  ]);
  await useServers(COMPANY, PUBLIC);
});
beforeEach(({ skip }) => skip(skipReason !== null, skipReason ?? ''));
afterAll(() => network?.stop());

it("queries the host's servers in their order, although the second one is faster", expectCompanyNames);

it('resolves private addresses, names without a domain, and large responses over TCP', async () => {
  await expect.poll(() => resolveAddress('10.1.2.4')).toBe('printer.example');
  expect(await resolve(guest, 'printer')).toBe('10.1.2.4');
  expect(await resolve(guest, 'tcp.corp.example', 'use-vc')).toBe('10.1.2.3');
  expect(await guest.sh('getent ahostsv4 many.example | grep -c STREAM')).toBe('120');
});

describe('with changing settings', { tags: ['extended'], timeout: 180_000 }, () => {
  it("follows the host's /etc/hosts, where the name of a VM takes precedence", async () => {
    await writeHostFile('hosts', [
      '192.0.2.50 nas.corp.example nas',
      '192.0.2.51 web',
      '127.0.1.1 me.corp.example',
      '192.0.2.52 git.corp.example',
    ]);
    await expect.poll(() => resolve(guest, 'git.corp.example'), POLL).toBe('192.0.2.52');
    await expect.poll(() => resolve(guest, 'nas.default.internal'), POLL).toBe('192.0.2.50');
    expect(await resolveAddress('192.0.2.50')).toBe('nas.corp.example');
    expect(await guest.sh("getent ahostsv4 web | cut -d' ' -f1 | sort -u")).toBe(guest.address);
    expect(await resolve(guest, 'me.corp.example')).toBe('10.1.2.3');
  });

  it('does not keep a response after the host has changed its servers', async () => {
    expect(await resolve(guest, 'cached.corp.example')).toBe('10.1.2.3');
    await writeHostFile('resolv.conf', [`nameserver ${PUBLIC}`]);
    await expect.poll(() => resolve(guest, 'cached.corp.example'), POLL).toBe('203.0.113.1');
  });

  it.each([
    ['reports a failure', [FAILING, COMPANY, PUBLIC]],
    ['is not running', [CLOSED, COMPANY, PUBLIC]],
    ['is silent, as is the next one', [SILENT, CLOSED, COMPANY]],
  ])('passes over a server that %s', async (_, servers) => {
    await useServers(PUBLIC);
    await expect.poll(() => resolveNew('corp.example'), POLL).toBe('203.0.113.1');
    await useServers(...servers);
    await expectCompanyNames();
  });

  it.each([
    ['reports a failure', [FAILING], 'ESERVFAIL'],
    ['has no route', ['2001:db8::53'], 'EREFUSED'],
    ['is not running', [CLOSED], 'EREFUSED'],
    ['reports a failure, and the next one is not running', [FAILING, CLOSED], 'ESERVFAIL'],
  ])("responds with an error if the host's server %s", async (_, servers, code) => {
    await useServers(PUBLIC);
    await expect.poll(queryNew, POLL).toBe('203.0.113.1');
    await useServers(...servers);
    await expect.poll(queryNew, POLL).toBe(code);
    expect(await queryNew()).toBe(code);
  });

  it("uses the host's only server again when that server has started", async () => {
    await useServers('127.0.0.54');
    await expect.poll(queryNew, POLL).toBe('EREFUSED');
    await network.host(1).start(`${DNSMASQ} --listen-address=127.0.0.54 --address=/example/203.0.113.2`, 'started');
    await expect.poll(queryNew, POLL).toBe('203.0.113.2');
  });

  it('fails over without the network service, and returns to the first server when it responds again', async () => {
    await useServers(COMPANY, PUBLIC);
    await expectCompanyNames();
    await network.host(1).killService();
    await network.lan.sh(
      `nft 'add table ip outage { chain in { type filter hook input priority 0; ip daddr ${COMPANY} drop; }; }'`,
    );
    expect(await resolve(guest, 'outage.corp.example', 'attempts:2')).toBe('203.0.113.1');
    await network.host(1).startService();
    await expect.poll(() => resolveNew('corp.example'), POLL).toBe('203.0.113.1');
    await network.lan.sh('nft delete table ip outage');
    await expectCompanyNames();
  });

  it("queries a network's own servers in their order, and changes them in place", async () => {
    await useServers(PUBLIC);
    network.overlay.upstreamDns = [CLOSED, COMPANY, PUBLIC].map(String);
    await network.apply();
    await expectCompanyNames();
    network.overlay.upstreamDns = [];
    await network.apply();
    await expect.poll(() => resolveNew('corp.example'), POLL).toBe('203.0.113.1');
  });

  it("offers the host's search domains after those of the network, as far as they fit", async ({ skip }) => {
    const reason = findDhcpSkipReason();
    skip(reason !== null, reason ?? '');
    const long = ['a', 'b', 'c', 'd'].map((letter) => `${letter.repeat(60)}.${letter}`);
    await writeHostFile('resolv.conf', [`nameserver ${COMPANY}`, `search corp.example ${long.join(' ')}`]);
    network.overlay.searchDomains = ['lab.example'];
    await network.apply();
    const readLog = await startDhcpClient(guest);
    await expect
      .poll(readLog)
      .toContain(`domain_search=default.internal lab.example corp.example ${long.slice(0, 3).join(' ')}\n`);
    expect(await readLog()).toContain('dhcp_renewal_time=600');
  });
});
