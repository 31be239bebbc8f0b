// Runs Pebble, the test CA of Let's Encrypt, and Knot, a name server that accepts dynamic updates.

import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import https from 'node:https';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { childEnv } from './paths';
import { createProcessGroup } from './processes';
import { expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

const KNOTD = '/usr/sbin/knotd';
const PROGRAMS = [KNOTD, '/usr/bin/pebble', '/usr/lib/python3/dist-packages/certbot_dns_rfc2136'];
export const hasAcmePrograms = PROGRAMS.every((file) => existsSync(file));

/** The zone of the name server, and the credentials that the servers require. */
export const ACME_FIXTURE = {
  zone: 'example.test',
  dnsPort: 5353,
  challengePort: 5002,
  tsigKey: 'dGhlLXRzaWcta2V5LW9mLXRoZS1kcmlsbC0xMjM0NTY=',
  /** A key in Base64url can start with a hyphen, which must not be read as an option. */
  eabKey: '-WNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W',
} as const;

/** Starts the name server with A records by host name, and returns a function that starts Pebble on a port. */
export const startAcmeServers = async (dir: string, host: string, records: Readonly<Record<string, string>>) => {
  const { zone, dnsPort, challengePort, tsigKey, eabKey } = ACME_FIXTURE;
  const group = createProcessGroup();
  const file = (name: string): string => path.join(dir, name);
  const start = async (name: string, command: readonly string[], ready: RegExp) => {
    // Pebble otherwise delays validations, rejects nonces and reuses authorizations at random.
    const env = childEnv({ PEBBLE_VA_NOSLEEP: '1', PEBBLE_WFE_NONCEREJECT: '0', PEBBLE_AUTHZREUSE: '0' });
    const child = group.start({ command, env, logFile: file(`${name}.log`), deathSignal: 'SIGKILL' });
    await waitFor(() => ready.test(child.output()), { timeoutMs: 60_000, description: `${name} to start` });
    return child;
  };
  mkdirSync(dir, { recursive: true });
  const addresses = Object.entries({ ns: host, ...records }).map(([name, address]) => `${name} A ${address}\n`);
  writeFileSync(file('zone'), `$ORIGIN ${zone}.\n$TTL 1\n@ SOA ns admin 1 60 60 60 1\n@ NS ns\n${addresses.join('')}`);
  const knotConfig = [
    `server:\n  rundir: ${dir}\n  listen: ${host}@${dnsPort}`,
    `database:\n  storage: ${dir}`,
    'log:\n  - target: stderr\n    any: info',
    `key:\n  - id: acme\n    algorithm: hmac-sha256\n    secret: ${tsigKey}`,
    'acl:\n  - id: update\n    key: acme\n    action: update',
    `zone:\n  - domain: ${zone}\n    file: ${file('zone')}\n    acl: update\n`,
  ];
  writeFileSync(file('knot.conf'), knotConfig.join('\n'));
  await start('knot', [KNOTD, '--config', file('knot.conf')], /server started/);

  const request = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=pebble';
  const names = ['-addext', `subjectAltName=IP:${host},DNS:ca.${zone}`];
  const output = ['-keyout', file('pebble.key'), '-out', file('pebble.crt')];
  expectSuccess('openssl', await runCommand([...request.split(' '), ...names, ...output], { env: childEnv() }));
  const ca = readFileSync(file('pebble.crt'), 'utf8');

  /** Each start creates a new root CA and has no accounts. The management interface uses the next port. */
  const startPebble = async (
    port: number,
    options: { listenHost?: string; lifetimeSeconds?: number; requiresEab?: true } = {},
  ) => {
    const pebble = {
      listenAddress: `${options.listenHost ?? host}:${port}`,
      managementListenAddress: `${host}:${port + 1}`,
      certificate: file('pebble.crt'),
      privateKey: file('pebble.key'),
      httpPort: challengePort,
      certificateValidityPeriod: options.lifetimeSeconds ?? 90 * 86_400,
      externalAccountBindingRequired: options.requiresEab === true,
      externalAccountMACKeys: { 'kid-1': eabKey },
    };
    writeFileSync(file(`pebble-${port}.json`), JSON.stringify({ pebble }));
    const command = ['pebble', '-config', file(`pebble-${port}.json`), '-dnsserver', `${host}:${dnsPort}`];
    const child = await start(`pebble-${port}`, command, /ACME directory available/);
    const fetchRoot = () =>
      new Promise<string>((resolve, reject) => {
        https
          .get(`https://${host}:${port + 1}/roots/0`, { ca, agent: false }, (response) => resolve(text(response)))
          .on('error', reject);
      });
    return {
      directoryUrl: `https://${host}:${port}/dir`,
      rootPem: await waitFor(fetchRoot, { timeoutMs: 20_000, description: "Pebble's root certificate" }),
      countOrders: (): number => child.output().match(/Added order/g)?.length ?? 0,
      stop: child.stop,
    };
  };
  return { caFile: file('pebble.crt'), startPebble, stop: group.killAll };
};
export type AcmeServers = Awaited<ReturnType<typeof startAcmeServers>>;
