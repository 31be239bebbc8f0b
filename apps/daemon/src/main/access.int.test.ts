import { readFile } from 'node:fs/promises';
import https from 'node:https';
import { join } from 'node:path';
import type { AccessRule, Role, Scope } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { toAppError } from '@quorate/core/errors/app-error';
import { ProblemSchema } from '@quorate/core/errors/problem';
import type { EtcdClient } from '@quorate/etcd/api';
import { createEtcdClient } from '@quorate/etcd/client';
import { createReplicaClient } from '@quorate/host/replica-client';
import type { CertKind, ClusterCa, KeyAndCert } from '@quorate/pki/api';
import { parseCertificate } from '@quorate/pki/ca';
import { readClusterCa } from '@quorate/pki/ca-files';
import { createLeaf } from '@quorate/pki/leaf';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { serialOf } from '@quorate/pki/revocation-list';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { z } from 'zod';
import { type PublicRow, publicRows, type ReplicaRow, replicaRows } from '../api/access-matrix';
import { REPLICA_RULES } from '../api/replica-access';
import { idleReplicaServer } from '../api/testing/idle-replica-server';
import { createEndedCertificatesStore } from '../modules/cluster/certificates/ended-certificates-store';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.88.61';
let replica: LocalReplica;
let etcd: EtcdClient;
let ca: ClusterCa;
beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  await replica.serve();
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery staple' });
  const pki = (name: string) => readFile(join(replica.dataDir, 'pki', name), 'utf8');
  etcd = createEtcdClient({
    url: `https://${ADDRESS}:2379`,
    caPem: await pki('client-ca.crt'),
    certPem: await pki('client.crt'),
    keyPem: await pki('client.key'),
  });
  const found = await readClusterCa({
    certFile: join(replica.dataDir, 'ca/cluster-ca.crt'),
    keyFile: join(replica.dataDir, 'ca/cluster-ca.key'),
  });
  if (found === null) throw new Error('there is no CA');
  ca = found;
}, 60_000);
afterAll(async () => {
  etcd?.close();
  await replica?.remove();
});

type Caller = { readonly name: string; readonly role: Role | null; readonly scopes: readonly Scope[] | null };
const CALLERS: readonly Caller[] = [
  { name: 'nobody', role: null, scopes: null },
  { name: 'viewer', role: 'viewer', scopes: null },
  { name: 'operator', role: 'operator', scopes: null },
  { name: 'admin', role: 'admin', scopes: null },
  { name: 'admin for events', role: 'admin', scopes: ['events'] },
  { name: 'admin for settings', role: 'admin', scopes: ['settings'] },
];

/** Whether somebody may pass; null: that is for the service behind to say, or it would really be done. */
const expected = ({ access, scope, operation }: PublicRow, { role, scopes }: Caller): boolean | null => {
  if (role === null) return access === 'open';
  if (access === 'open' || access === 'self') return null;
  const isAllowed =
    roleAllows(role, access satisfies AccessRule) && (scopes === null || scope === null || scopes.includes(scope));
  return isAllowed && operation?.type === 'mutation' && operation.input === null ? null : isAllowed;
};

/** With an input that no call takes: who is let through hears of that, and nothing is done. */
const isLetThrough = async ({ route, operation }: PublicRow, token: string | null): Promise<boolean> => {
  const [method = '', path = ''] = route.split(' ');
  const url = `http://${ADDRESS}:8080${path.replace('{name}/', 'quorate-20260606T031500Z.db/').replaceAll(/\{\w+\}/g, 'x')}`;
  const takesInput = operation !== null && operation.input !== null && operation.type !== 'subscription';
  const isInBody = ['POST', 'PUT', 'PATCH'].includes(method);
  const headers = {
    ...(token === null ? {} : { authorization: `Bearer ${token}` }),
    'content-type': operation === null ? 'application/octet-stream' : 'application/json',
  };
  const stop = new AbortController();
  const body = isInBody ? { body: takesInput ? '{"unheardOf":1}' : '' } : {};
  const answer = await fetch(`${url}${takesInput && !isInBody ? '?unheardOf=1' : ''}`, {
    method,
    headers,
    signal: stop.signal,
    ...body,
  });
  const isRefused =
    answer.status === 401 || (answer.status === 403 && ProblemSchema.parse(await answer.json()).code === 'FORBIDDEN');
  stop.abort();
  return !isRefused;
};

describe('a running replica lets through whom the reference says, and nobody else', () => {
  it('on its public listener', async () => {
    const { paths } = z
      .object({ paths: z.record(z.string(), z.record(z.string(), z.unknown())) })
      .parse(await (await fetch(`http://${ADDRESS}:8080/openapi.json`)).json());
    const rows = publicRows(
      Object.entries(paths).flatMap(([url, methods]) =>
        Object.keys(methods).map((method) => ({ method: method.toUpperCase(), url })),
      ),
    );
    expect(rows.length).toBeGreaterThan(100);
    for (const caller of CALLERS) {
      const made =
        caller.role === null
          ? null
          : await replica.call('mutation', 'access.tokens.create', {
              name: caller.name,
              role: caller.role,
              ...(caller.scopes === null ? {} : { scopes: caller.scopes }),
            });
      const token = made === null ? null : CreateApiTokenOutputSchema.parse(made).plaintext;
      const tried = rows.filter((row) => expected(row, caller) !== null);
      const seen = await Promise.all(tried.map(async (row) => [row.route, await isLetThrough(row, token)]));
      expect([caller.name, ...seen]).toEqual([caller.name, ...tried.map((row) => [row.route, expected(row, caller)])]);
    }
  }, 60_000);

  it('on its replica listener and at the port of its etcd, with what a removed member has kept too', async () => {
    const leaf = (kind: CertKind, memberName: string, generation = 1) =>
      createLeaf(ca, { kind, clusterId: ca.clusterId, generation, memberName, hosts: [ADDRESS] });
    const removed = await leaf('replica', 'n9');
    const removedPeer = await leaf('peer', 'n9');
    expect(await etcdAnswers(removedPeer)).toBe(true);
    const serials = [removed, removedPeer].map(({ certPem }) => serialOf(parseCertificate(certPem)));
    await createEndedCertificatesStore(etcd).add(serials.map((serial) => ({ serial, atMs: Date.now() })));
    await vi.waitFor(async () => expect(await etcdAnswers(removedPeer)).toBe(false), { timeout: 10_000 });
    expect(await etcdAnswers(await leaf('peer', 'n9'))).toBe(true);

    const callers = [
      { name: 'nobody', pair: null, passes: ({ rule }: ReplicaRow) => rule === 'anyone' || rule === 'join token' },
      { name: 'removed', pair: removed, passes: ({ rule }: ReplicaRow) => REPLICA_RULES[rule]?.evenEnded ?? true },
      {
        name: 'older',
        pair: await leaf('replica', 'n0', 7),
        passes: ({ rule }: ReplicaRow) => REPLICA_RULES[rule]?.anyGeneration ?? rule !== 'joiner',
      },
      {
        name: 'learner',
        pair: await leaf('replica', 'n8'),
        passes: ({ rule }: ReplicaRow) => rule !== 'voter' && rule !== 'standby',
      },
      { name: 'voter', pair: await leaf('replica', 'n0'), passes: ({ rule }: ReplicaRow) => rule !== 'standby' },
      {
        name: 'peer',
        pair: await leaf('peer', 'n0'),
        passes: ({ rule }: ReplicaRow) => REPLICA_RULES[rule] === null && rule !== 'joiner',
      },
    ];
    const idle = await idleReplicaServer();
    const rows = replicaRows(idle.routes);
    await idle.close();
    for (const { name, pair, passes } of callers) {
      const seen = [];
      for (const row of rows) seen.push([row.route, await replicaLetsThrough(row, pair)]);
      expect([name, ...seen]).toEqual([name, ...rows.map((row) => [row.route, passes(row)])]);
    }
  }, 60_000);
});

/** What voters alone may ask has to be well-formed to be refused to others. It changes nothing on a replica that is alone. */
const BODIES: Readonly<Record<string, object>> = {
  'POST /v1/replica/hand-over': { to: null, reason: 'a test' },
  'POST /v1/replica/restart': { force: false, by: 'a test' },
  'POST /v1/replica/rebuild': { ticket: null },
  'POST /v1/replica/defragment': { run: '0123456789abcdef' },
  'POST /v1/replica/rotation-key': { kind: 'cluster-key', keyId: '0123456789abcdef' },
  'POST /v1/cluster/join/{id}/undo': { token: null, reason: 'a test' },
};

const replicaLetsThrough = async ({ route }: ReplicaRow, pair: KeyAndCert | null): Promise<boolean> => {
  const [method, path = ''] = route.split(' ');
  const client = createReplicaClient({
    ...pinnedTlsOptions(ca.certPem),
    ...(pair === null ? {} : { cert: pair.certPem, key: pair.keyPem }),
  });
  const call = {
    url: `https://${ADDRESS}:8443`,
    method: method === 'GET' ? ('GET' as const) : ('POST' as const),
    path: path.replaceAll(/\{\w+\}/g, 'a'.repeat(32)),
    ...(method === 'GET' ? {} : { body: BODIES[route] ?? {} }),
    schema: z.unknown(),
  };
  const code = await client.call(call).then(
    () => null,
    (error: unknown) => toAppError(error).code,
  );
  client.close();
  return code !== 'UNAUTHENTICATED' && code !== 'FORBIDDEN' && code !== 'CERTIFICATE_REVOKED';
};

/** Whether the peer port of etcd answers whoever shows this. */
const etcdAnswers = ({ certPem, keyPem }: KeyAndCert): Promise<boolean> =>
  new Promise((resolve) => {
    const request = https.get(
      {
        host: ADDRESS,
        port: 2380,
        path: '/version',
        agent: false,
        ca: ca.certPem,
        checkServerIdentity: () => undefined,
        cert: certPem,
        key: keyPem,
      },
      (answer) => {
        answer.resume();
        resolve(answer.statusCode === 200);
      },
    );
    request.once('error', () => resolve(false));
  });
