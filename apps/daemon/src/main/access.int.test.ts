// Checks every route of a real replica against the access matrix, with each kind of token and certificate.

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
import { parseCertificate } from '@quorate/pki/ca';
import { readClusterCa } from '@quorate/pki/ca-files';
import { createLeaf } from '@quorate/pki/leaf';
import { pinnedTlsOptions } from '@quorate/pki/pinned-tls';
import { getSerial } from '@quorate/pki/revocation-list';
import type { CertKind, ClusterCa, KeyAndCert } from '@quorate/pki/types';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import * as z from 'zod';
import { type PublicRow, publicRows, type ReplicaRow, replicaRows } from '../api/access-matrix';
import { REPLICA_RULES } from '../api/replica-access';
import { idleReplicaServer } from '../api/testing/idle-replica-server';
import { createRevocationsStore } from '../modules/certificates/revocations-store';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.88.61';
let replica: LocalReplica;
let etcd: EtcdClient;
let ca: ClusterCa;
beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  await replica.serve();
  await replica.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery staple' });
  const readPkiFile = (name: string) => readFile(join(replica.dataDir, 'pki', name), 'utf8');
  etcd = createEtcdClient({
    url: `https://${ADDRESS}:2379`,
    caPem: await readPkiFile('client-ca.crt'),
    certPem: await readPkiFile('client.crt'),
    keyPem: await readPkiFile('client.key'),
  });
  const clusterCa = await readClusterCa({
    certFile: join(replica.dataDir, 'ca/cluster-ca.crt'),
    keyFile: join(replica.dataDir, 'ca/cluster-ca.key'),
  });
  if (clusterCa === null) throw new Error('the replica did not create a CA');
  ca = clusterCa;
}, 60_000);
afterAll(async () => {
  etcd?.close();
  await replica?.remove();
});

type Caller = { readonly name: string; readonly role: Role | null; readonly scopes: readonly Scope[] | null };
const CALLERS: readonly Caller[] = [
  { name: 'nobody', role: null, scopes: null },
  { name: 'member', role: 'member', scopes: null },
  { name: 'viewer', role: 'viewer', scopes: null },
  { name: 'operator', role: 'operator', scopes: null },
  { name: 'admin', role: 'admin', scopes: null },
  { name: 'admin for events', role: 'admin', scopes: ['events'] },
  { name: 'admin for settings', role: 'admin', scopes: ['settings'] },
];

/**
 * Returns whether the caller should be authorized. Returns null to skip the route, either because its service makes the
 * decision or because the request would really change something.
 */
const shouldBeAllowed = (
  { access, projectRole, scope, operation }: PublicRow,
  { role, scopes }: Caller,
): boolean | null => {
  if (role === null) return access === 'open';
  if (access === 'open' || access === 'self') return null;
  if (role === 'member' && projectRole === 'viewer') return null;
  const isAllowed =
    roleAllows(role, access satisfies AccessRule) &&
    (scopes === null || scope === null || scopes.some((own) => own === scope));
  return isAllowed && operation?.type === 'mutation' && operation.input === null ? null : isAllowed;
};

/** Calls a route with invalid input. An authorized caller gets a validation error, so nothing is changed. */
const isAllowedOnPublicListener = async ({ route, operation }: PublicRow, token: string | null): Promise<boolean> => {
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
  const response = await fetch(`${url}${takesInput && !isInBody ? '?unheardOf=1' : ''}`, {
    method,
    headers,
    signal: stop.signal,
    ...body,
  });
  const isRejected =
    response.status === 401 ||
    (response.status === 403 && ProblemSchema.parse(await response.json()).code === 'FORBIDDEN');
  stop.abort();
  return !isRejected;
};

describe('authorization on a running replica', { timeout: 180_000 }, () => {
  it('allows exactly the callers in the access matrix on the public listener', async () => {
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
      const created =
        caller.role === null
          ? null
          : await replica.call('mutation', 'access.tokens.create', {
              name: caller.name,
              role: caller.role,
              ...(caller.scopes === null ? {} : { scopes: caller.scopes }),
            });
      const token = created === null ? null : CreateApiTokenOutputSchema.parse(created).plaintext;
      const testedRows = rows.filter((row) => shouldBeAllowed(row, caller) !== null);
      const results = [];
      for (const row of testedRows) results.push([row.route, await isAllowedOnPublicListener(row, token)]);
      expect([caller.name, ...results]).toEqual([
        caller.name,
        ...testedRows.map((row) => [row.route, shouldBeAllowed(row, caller)]),
      ]);
    }
  }, 180_000);

  it('enforces the access matrix on the replica listener, and rejects revoked certificates there and on the etcd peer port', async () => {
    const issueCertificate = (kind: CertKind, memberName: string, generation = 1) =>
      createLeaf(ca, { kind, clusterId: ca.clusterId, generation, memberName, hosts: [ADDRESS] });
    const removed = await issueCertificate('replica', 'n9');
    const removedPeer = await issueCertificate('peer', 'n9');
    expect(await isAcceptedByEtcd(removedPeer)).toBe(true);
    const serials = [removed, removedPeer].map(({ certPem }) => getSerial(parseCertificate(certPem)));
    await createRevocationsStore(etcd).add(serials.map((serial) => ({ serial, atMs: Date.now() })));
    await vi.waitFor(async () => expect(await isAcceptedByEtcd(removedPeer)).toBe(false), { timeout: 10_000 });
    expect(await isAcceptedByEtcd(await issueCertificate('peer', 'n9'))).toBe(true);

    const callers = [
      { name: 'nobody', pair: null, passes: ({ rule }: ReplicaRow) => rule === 'anyone' || rule === 'join token' },
      { name: 'removed', pair: removed, passes: ({ rule }: ReplicaRow) => REPLICA_RULES[rule]?.allowRevoked ?? true },
      {
        name: 'older',
        pair: await issueCertificate('replica', 'n0', 7),
        passes: ({ rule }: ReplicaRow) => REPLICA_RULES[rule]?.anyGeneration ?? rule !== 'joiner',
      },
      {
        name: 'learner',
        pair: await issueCertificate('replica', 'n8'),
        passes: ({ rule }: ReplicaRow) => rule !== 'voter' && rule !== 'standby',
      },
      {
        name: 'voter',
        pair: await issueCertificate('replica', 'n0'),
        passes: ({ rule }: ReplicaRow) => rule !== 'standby',
      },
      {
        name: 'peer',
        pair: await issueCertificate('peer', 'n0'),
        passes: ({ rule }: ReplicaRow) => REPLICA_RULES[rule] === null && rule !== 'joiner',
      },
    ];
    const idle = await idleReplicaServer();
    const rows = replicaRows(idle.routes);
    await idle.close();
    for (const { name, pair, passes } of callers) {
      const results = [];
      for (const row of rows) results.push([row.route, await isAllowedOnReplicaListener(row, pair)]);
      expect([name, ...results]).toEqual([name, ...rows.map((row) => [row.route, passes(row)])]);
    }
  }, 60_000);
});

/**
 * Valid bodies for the routes that validate their input before they check the caller. None of them changes anything on
 * a single replica.
 */
const BODIES: Readonly<Record<string, object>> = {
  'POST /v1/replica/hand-over': { to: null, reason: 'a test' },
  'POST /v1/replica/restart': { force: false, by: 'a test' },
  'POST /v1/replica/host-service': { host: 'n0', name: 'observe', input: {} },
  'POST /v1/replica/rebuild': { ticket: null },
  'POST /v1/replica/defragment': { run: '0123456789abcdef' },
  'POST /v1/replica/rotation-key': { kind: 'cluster-key', keyId: '0123456789abcdef' },
  'POST /v1/cluster/join/{id}/undo': { token: null, reason: 'a test' },
};

const isAllowedOnReplicaListener = async ({ route }: ReplicaRow, pair: KeyAndCert | null): Promise<boolean> => {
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

/** Returns whether etcd's peer port accepts this client certificate. */
const isAcceptedByEtcd = ({ certPem, keyPem }: KeyAndCert): Promise<boolean> =>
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
      (response) => {
        response.resume();
        resolve(response.statusCode === 200);
      },
    );
    request.once('error', () => resolve(false));
  });
