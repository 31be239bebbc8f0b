// Calls every route of a real replica as a member of the project `shop`, with the names and IDs of two other projects.
// The calls are generated from the routes and their input schemas. The tests run in order and share the replica.

import { once } from 'node:events';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { roleAllows } from '@quorate/core/access/role-allows';
import { CreateApiTokenOutputSchema, ListApiTokensOutputSchema } from '@quorate/core/api/access';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { toFullName } from '@quorate/core/resources/names';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { WebSocket } from 'ws';
import * as z from 'zod';
import { AUDIT_EXPORT_PATH } from '../api/rest/audit-export';
import type { RestOperation } from '../api/rest/operations';
import {
  buildInput,
  type FieldPath,
  getInputSchema,
  isNeutralField,
  listTextFields,
  REFERENCE_FIELDS,
} from '../api/testing/input-fields';
import { resourceRoutes } from '../api/testing/resource-routes';
import { keysForResource } from '../platform/store/keys';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';
import {
  type Call,
  createMemberToken,
  createRouteClient,
  PROJECT_KINDS,
  type SeededProject,
  SMALL_VM,
  seedBridge,
  seedProject,
} from './testing/project-fixture';

const ADDRESS = '127.0.178.1';
/** The local name of every resource in the other projects. */
const SECRET = 'classified';
const DENIED = ['FORBIDDEN', 'NOT_FOUND'];
/** Values for required fields that name no resource. The example of a kind supplies the other fields of its spec. */
const TEXTS: Readonly<Record<string, string>> = {
  node: 'n1',
  path: '/disk0p1',
  selector: 'app=web',
  cron: '0 3 29 2 *',
  sha256: 'a'.repeat(64),
  publicKey: `ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI${'A'.repeat(43)}`,
};
/** Optional fields without which a route would wait, or would reject the request for another reason. */
const EXTRA_INPUT: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
  'vms.create': { spec: { memory: SMALL_VM.memory, powerState: 'stopped' } },
  'vms.setCloudInit': { user: 'ada' },
  'vms.wait': { waitMs: 0 },
  'securityGroups.explain': { port: 80 },
  'jobs.wait': { wait: 0 },
};

type Seeded = Awaited<ReturnType<typeof seedProject>>;
let replica: LocalReplica;
let shop: Seeded;
let zebra: Seeded;
let byDefault: Seeded;
let viewer: string;
const { expectJobSucceeds, mutate, query, waitForReadyNodes } = createApiHelpers(() => replica);
const { operations, open, call } = createRouteClient(ADDRESS);
const projectRoutes = operations
  .filter(({ projectRole }) => projectRole !== null)
  .map((operation) => ({ ...operation, schema: getInputSchema({ inputs: [operation.input] }) }));
type Route = (typeof projectRoutes)[number];
const isResourceRoute = ({ procedure }: RestOperation) => (procedure.split('.')[0] ?? '') in resourceRoutes;
/** A stream outside the resource routes may have no first event. The test of open streams covers those. */
const answeringRoutes = projectRoutes.filter((route) => route.type !== 'subscription' || isResourceRoute(route));

/** Returns the value with which a field refers to a project's resource. */
const referTo = (
  { procedure }: Route,
  path: FieldPath,
  { project, name, id, isLocal }: SeededProject & { isLocal?: boolean },
): string => {
  const field = `${procedure}.${path.join('.')}`;
  if (/\.(id|ids|jobId)$/.test(field)) return id;
  if (/^projects\.|\.project$/.test(field)) return project;
  const image = isLocal ? name : `${name}@${project}`;
  if (/\.file$/.test(field)) return `${image}.image`;
  return isLocal || /(images\.\w+\.(metadata\.)?name|\.image|iso)$/i.test(field) ? image : `${name}.${project}`;
};

/** Returns a neutral field's value in the example of the route's kind. */
const findExampleText = ({ procedure }: Route, path: FieldPath): string | undefined => {
  const kind = PROJECT_KINDS.find(({ router }) => procedure.startsWith(`${router}.`));
  let value: unknown = { spec: kind?.example.spec };
  for (const name of path) value = [Object(value)[name]].flat()[0];
  return typeof value === 'string' && isNeutralField(procedure, path) ? value : undefined;
};

/** Builds input that refers to `shop` with local names, except for the field `focus`, which gets `value`. */
const toInput = (route: Route, focus: FieldPath = [], value = ''): Record<string, unknown> => {
  const input = buildInput(route.schema, focus, (path) => {
    if (path.join() === focus.join()) return value;
    const isNew = /\.(create\.(metadata\.)?name|as|newName)$/.test(`${route.procedure}.${path.join('.')}`);
    const name = isNew ? `new-${route.procedure.toLowerCase().replace('.', '-')}` : shop.name;
    const text = TEXTS[path.at(-1) ?? ''] ?? findExampleText(route, path);
    return text ?? referTo(route, path, { ...shop, name, isLocal: true });
  });
  const { spec, ...extra } = EXTRA_INPUT[route.procedure] ?? {};
  return { ...extra, ...input, ...(spec !== undefined && { spec: { ...spec, ...Object(input.spec) } }) };
};

/** Returns the names and IDs of the other projects that a response contains, and that the request did not contain. */
const findLeaks = (text: string, request: object = {}): string[] =>
  [
    SECRET,
    zebra.project,
    ...[zebra, byDefault].flatMap(({ id, vm }) => [id, vm.metadata.id, ...vm.status.nics.map(({ mac }) => mac)]),
  ].filter((marker) => text.includes(marker) && !JSON.stringify(request).includes(marker));

/** Makes a call, and fails the test if the response leaks or has none of the expected codes. */
const check = async (request: Call, codes?: readonly string[]) => {
  const answer = await call(request);
  const label = `${JSON.stringify({ ...request, token: undefined })} -> ${answer.text.slice(0, 400)}`;
  const leaks = findLeaks(answer.text, request);
  if (leaks.length > 0) expect.soft(leaks, label).toEqual([]);
  if (codes?.includes(answer.code) === false) expect.soft(codes, label).toContain(answer.code);
  return answer;
};

/** Sends another project's name or ID in one field, and compares the answer with that for a missing resource. */
const checkForeignField = async (route: Route, path: FieldPath, caller: Pick<Call, 'token' | 'transport'>) => {
  const isReference = REFERENCE_FIELDS.includes(path.at(-1) ?? '');
  // A local reference must not fall back to a private resource of the default project.
  const fallbacks = isReference && path.at(-1) !== 'spread' ? [{ ...byDefault, isLocal: true }] : [];
  // The extended test over REST adds the default project, which doubles the number of calls.
  for (const target of [zebra, ...(caller.transport === 'REST' ? [byDefault] : []), ...fallbacks]) {
    const missing = {
      ...target,
      name: 'missing',
      id: `${target.id.slice(0, -4)}zzzz`,
      project: target === zebra ? 'nowhere' : target.project,
    };
    const input = toInput(route, path, referTo(route, path, target));
    const error = route.input?.safeParse(input).error;
    // Outside the resource routes, a field that cannot hold the name is a filter, such as a time.
    if (error !== undefined && !isResourceRoute(route)) return;
    expect.soft(error?.message, `${route.procedure} needs valid input`).toBeUndefined();
    const mustDeny = isResourceRoute(route) && (route.type === 'mutation' || !isReference);
    const request = { ...caller, procedure: route.procedure };
    const answer = await check({ ...request, input }, mustDeny ? DENIED : undefined);
    const other = await check({ ...request, input: toInput(route, path, referTo(route, path, missing)) });
    const normalize = (text: string) =>
      text
        .replaceAll(SECRET, missing.name)
        .replaceAll(target.project, missing.project)
        .replaceAll(target.id, missing.id);
    expect.soft(normalize(answer.text), `${route.procedure} ${path}`).toBe(normalize(other.text));
  }
};

/** Returns the desired state of every resource, and the lists of backups, files and jobs that members created. */
const readState = async () => {
  const metadata = z.object({ id: z.string(), fullName: z.string(), labels: z.unknown(), description: z.string() });
  const schema = z.object({ items: z.array(z.object({ metadata, spec: z.unknown() })) });
  return Promise.all([
    ...Object.keys(RESOURCE_KINDS).map((router) => query(schema, `${router}.list`)),
    query(z.unknown(), 'vmBackups.list'),
    query(z.unknown(), 'files.list'),
    query(z.object({ jobs: z.array(z.object({ id: z.string() })) }), 'jobs.list'),
  ]);
};

const checkAllRoutes = async (transport: NonNullable<Call['transport']>) => {
  const before = await readState();
  for (const token of [shop.token, viewer]) {
    for (const { procedure, access, projectRole, type } of operations) {
      if (projectRole === null && !roleAllows('member', access))
        await check({ token, procedure, transport }, ['FORBIDDEN']);
      else if (projectRole === null && type !== 'mutation') await check({ token, procedure, transport });
    }
    for (const route of projectRoutes) {
      const request = { token, transport, procedure: route.procedure, input: toInput(route) };
      await check({ ...request, project: zebra.project }, ['FORBIDDEN']);
      if (token === viewer && route.projectRole === 'developer') await check(request, ['FORBIDDEN']);
      else if (answeringRoutes.includes(route))
        for (const path of listTextFields(route.schema))
          if (!isNeutralField(route.procedure, path)) await checkForeignField(route, path, { token, transport });
    }
  }
  expect(await readState()).toEqual(before);
};

const asDeveloper = (procedure: string, input: Call['input'] = {}, token = shop.token): Call => ({
  token,
  procedure,
  input,
  transport: 'REST',
});
const read = async (procedure: string, input: Call['input'] = {}) =>
  JSON.parse((await check(asDeveloper(procedure, input), ['OK'])).text);

const revokeRole = async (tokenName: string) => {
  const { tokens } = await query(ListApiTokensOutputSchema, 'access.tokens.list');
  const id = tokens.find(({ name }) => name === tokenName)?.id;
  await mutate('access.projectMembers.revoke', { project: 'shop', kind: 'token', name: id });
};

describe.skipIf(installedQemu === null)('project isolation', { timeout: 180_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica(ADDRESS, 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' } });
    await waitForReadyNodes(1);
    await seedBridge(replica);
    await mutate('networks.create', toCreateInput(`${SECRET}-lan`, { type: 'bridge', bridge: 'br1' }));
    [shop, zebra, byDefault] = await Promise.all([
      seedProject(replica, 'shop', 'mine'),
      seedProject(replica, 'zebra', SECRET),
      seedProject(replica, 'default', SECRET),
    ]);
    for (const [name, projects] of Object.entries({ gpu: ['shop', 'zebra'], [SECRET]: ['zebra'] }))
      await mutate('devices.create', toCreateInput(name, { type: 'pci', mappings: [], projects }));
    viewer = await createMemberToken(replica, 'viewer', { shop: 'viewer' });
  }, 100_000);
  afterAll(async () => {
    if (replica) killQemusUnder(replica.dataDir);
    await replica?.remove();
  });

  it('denies cluster routes and the names, IDs and header of another project over tRPC', () => checkAllRoutes('tRPC'));
  it('denies the same calls over REST, and also for the default project', { tags: ['extended'] }, () =>
    checkAllRoutes('REST'),
  );

  it("answers every read with the caller's own resources only", async () => {
    const withoutNames = [
      ...['devices.list', 'devices.watch', 'imageCatalogs.list', 'images.importStatus'],
      'projects.list',
      'projects.get',
      'projects.watch',
      'sshKeys.list',
      'safety.get',
      'vms.summary',
      'vms.planStorage',
      'history.vm',
      'vms.activity',
      'vms.consoleLog',
      'vms.wait',
      'securityGroups.explain',
    ];
    const rejections: Record<string, string> = {
      // The cluster has one node, so a migration has no target.
      'vms.planMigration': 'NODE_UNSCHEDULABLE',
      // The network exists, and has a load balancer.
      'networks.planCreate': 'CONFLICT',
      'networks.checkDelete': 'IN_USE',
    };
    for (const route of answeringRoutes.filter(({ type }) => type !== 'mutation')) {
      const { procedure } = route;
      const token = route.projectRole === 'viewer' ? viewer : shop.token;
      const code = rejections[procedure] ?? 'OK';
      const { text } = await check({ token, procedure, input: toInput(route), transport: 'REST' }, [code]);
      if (isResourceRoute(route) && !withoutNames.includes(procedure))
        expect.soft(text, procedure).toMatch(/mine[.@]shop/);
    }
    expect(findLeaks((await call(asDeveloper('vms.list', {}, zebra.token))).text)).toContain(zebra.vm.metadata.id);
  });

  it('filters before it counts and paginates, and hides the unreadable records of other projects', async () => {
    const page = { limit: 1, selector: 'app=web' };
    expect(await read('vms.list', page)).toMatchObject({
      items: [{ metadata: { fullName: 'mine.shop' } }],
      total: 1,
      nextCursor: null,
      used: { vms: 1 },
    });
    for (const { router } of PROJECT_KINDS)
      expect(await read(`${router}.list`, { search: SECRET }), router).toMatchObject({ items: [], total: 0 });
    expect(await read('vms.summary')).toMatchObject({ total: 1, cpus: { total: 0 } });
    expect(await read('safety.get', {})).toMatchObject({ vms: { total: 1 }, hosts: [], setup: null });
    expect(await read('vmBackupPolicies.coverage', page)).toMatchObject({ nextCursor: null, counts: { vms: 1 } });
    const key = keysForResource('vm-backup-policies').getKey('corrupt.zebra');
    await runEtcdctl(replica, 'put', key, '{}');
    const procedure = 'vmBackupPolicies.list';
    expect(await read(procedure, { limit: 1 })).toMatchObject({
      items: [{}],
      total: 1,
      nextCursor: null,
      unreadable: [],
    });
    expect(await query(z.unknown(), procedure)).toMatchObject({ unreadable: ['corrupt.zebra'] });
    await runEtcdctl(replica, 'del', key);
  });

  it("shows shared resources and conflicts without other projects' VMs", async () => {
    expect(await read('images.get', { name: 'tiny' })).toMatchObject({ status: { vms: ['mine.shop'] } });
    expect(await read('networks.get', { name: 'lan' })).toMatchObject({ status: { vms: [{ name: 'mine.shop' }] } });
    await read('networks.topology', { name: 'lan' });
    const address = zebra.vm.status.nics[1]?.address;
    const forwards = zebra.vm.status.nics[0]?.forwards;
    await read('securityGroups.explain', { from: 'mine', to: address, port: 22 });
    await check(asDeveloper('vms.update', { name: 'mine', setNic: { slot: 1, address } }), ['IN_USE']);
    await check(asDeveloper('vms.update', { name: 'mine', setNic: { slot: 0, forwards } }), ['IN_USE']);
    await check(
      asDeveloper('vms.create', toCreateInput('b', { ...SMALL_VM, nics: [{ network: 'default', forwards }] })),
      ['IN_USE', 'NODE_UNSCHEDULABLE'],
    );
    const spec = { selector: 'app=web', port: 80, published: { port: forwards?.[0]?.hostPort } };
    await check(asDeveloper('loadBalancers.create', toCreateInput('b', spec)), ['IN_USE']);
  });

  it('denies developers the settings that reach a host or another project, also in the default project', async () => {
    const mac = '52:54:00:12:34:56';
    for (const { token, project, name, id, vm } of [shop, byDefault]) {
      expect(vm.status.nics[1]).toMatchObject({ network: 'lan', antiSpoofing: true });
      for (const [procedure, input] of [
        ['vms.create', toCreateInput('b', { nics: [{ network: 'default', mac }] })],
        ['vms.update', { name, setNic: { slot: 1, antiSpoofing: false } }],
        ['vms.update', { name, addNic: { network: 'lan.default', address: '192.0.2.5' } }],
        ['vms.update', { name, spec: { nics: [{ network: 'default', mac }] } }],
        ['vms.update', { name, spec: { nics: [{ network: 'lan', antiSpoofing: false }] } }],
        ['vmBackups.restore', { id, as: 'b', nics: [{ network: 'lan', antiSpoofing: false }] }],
        ['images.create', toCreateInput('b', { url: `http://${ADDRESS}:8080/`, sha256: TEXTS.sha256 })],
        ['images.create', toCreateInput('b', { file: 'cluster.iso' })],
        ['images.create', toCreateInput('b', { vm: name, isPublic: true })],
        ['images.delete', { name: 'tiny@default' }],
        ['images.update', { name, spec: { isPublic: true } }],
        ['images.create', toCreateInput('b', { file: 'b@shop.image' })],
        ['networks.create', toCreateInput('b', { type: 'bridge', bridge: 'br2' })],
        ['networks.create', toCreateInput('b', { dns: ['10.0.0.1'] })],
        ['networks.create', toCreateInput({ name: 'b', project }, { type: 'bridge', bridge: 'br2' })],
        ['networks.create', toCreateInput({ name: 'b', project: 'default' }, { type: 'bridge', bridge: 'br2' })],
        ['networks.create', toCreateInput('b.zebra', { type: 'bridge', bridge: 'br2' })],
        ['networks.create', toCreateInput('b', { rules: { allow: ['api'] } })],
        ['networks.update', { name, spec: { rules: { allow: ['api'], deny: [] } } }],
        ['networks.delete', { name: 'lan.default' }],
        ['networks.setMetadata', { name: 'lan.default', description: 'changed' }],
        ['sshKeys.create', { name: 'b', publicKey: TEXTS.publicKey }],
      ] as const)
        expect
          .soft((await call({ token, procedure, input })).code, JSON.stringify([procedure, input]))
          .toBe('FORBIDDEN');
    }
  });

  it('rejects a request whose name and metadata disagree, even for a developer of both projects', async () => {
    const token = await createMemberToken(replica, 'two roles', { shop: 'developer', zebra: 'developer' });
    const before = await readState();
    for (const { router, plural } of PROJECT_KINDS) {
      const send = (operation: string, fields: object, caller: string, code: string) => {
        const route = projectRoutes.find(({ procedure }) => procedure === `${router}.${operation}`);
        return route && check(asDeveloper(route.procedure, { ...toInput(route), ...fields }, caller), [code]);
      };
      const own = toFullName(shop.name, 'shop', plural);
      const foreign = toFullName('b', 'zebra', plural);
      await send('create', { metadata: { name: foreign, project: 'shop' } }, shop.token, 'FORBIDDEN');
      await send('create', { metadata: { name: foreign, project: 'shop' } }, token, 'INVALID_INPUT');
      for (const metadata of [
        { name: toFullName('b', 'shop', plural), project: 'zebra' },
        { name: 'b', project: ['zebra'] },
        { name: [foreign] },
        [{ name: foreign }],
      ])
        await send('create', { metadata }, shop.token, 'INVALID_INPUT');
      for (const metadata of [{ project: 'zebra' }, { name: foreign }])
        await send('update', { name: own, metadata }, token, 'INVALID_INPUT');
    }
    const image = toCreateInput({ name: 'b', project: 'shop' }, { vm: zebra.vm.metadata.fullName });
    await check(asDeveloper('images.create', image), ['FORBIDDEN']);
    await check(asDeveloper('images.create', image, token), ['INVALID_INPUT']);
    expect(await readState()).toEqual(before);
  });

  it('ignores the fields of a new resource that only Quorate sets', async () => {
    const forged = { id: zebra.vm.metadata.id, fullName: 'b.zebra', createdBy: SECRET, isBuiltIn: true };
    const input = toCreateInput({ name: 'forged', ...forged }, { selector: 'app=none' });
    const { code, text } = await call(asDeveloper('securityGroups.create', input));
    expect([code, findLeaks(text), text.includes('isBuiltIn')]).toEqual(['OK', [], false]);
  });

  it('applies the role in each project to a member of several projects', async () => {
    const token = await createMemberToken(replica, 'both', { shop: 'developer', zebra: 'viewer' });
    const count = async (project?: string) =>
      JSON.parse((await call({ ...asDeveloper('vms.list', {}, token), project })).text).total;
    expect([await count(), await count('zebra')]).toEqual([2, 1]);
    await check(asDeveloper('vms.console', { name: zebra.vm.metadata.fullName, kind: 'serial' }, token), ['FORBIDDEN']);
    await check(asDeveloper('vms.clone', { name: zebra.vm.metadata.fullName, as: 'b.shop' }, token), ['FORBIDDEN']);
    expect((await call(asDeveloper('vmBackups.restore', { id: zebra.id, as: 'b.shop' }, token))).code).toBe(
      'FORBIDDEN',
    );
  });

  it('denies the downloads, consoles and tunnels that are not procedures', async () => {
    const getCode = async (path: string) => {
      const response = await fetch(`http://${ADDRESS}:8080${path}`, {
        headers: { authorization: `Bearer ${shop.token}` },
      });
      return z.object({ code: z.string() }).parse(await response.json()).code;
    };
    for (const socket of ['console/socket?kind=serial', 'tunnel/socket?port=22']) {
      expect(await getCode(`/v1/vms/${zebra.vm.metadata.fullName}/${socket}`)).toBe('FORBIDDEN');
      // The last check, after the ticket was accepted, rejects this request because it is not a WebSocket upgrade.
      expect(await getCode(`/v1/vms/mine/${socket}`)).toBe('INVALID_INPUT');
    }
    for (const file of ['mine@shop.image', `${SECRET}@zebra.image`])
      expect(await getCode(`/v1/files/${file}/content`)).toBe('FORBIDDEN');
    expect(await getCode(`/v1/vm-backups/${zebra.id}/content?path=/disk0p1`)).toBe('NOT_FOUND');
    expect(await getCode(AUDIT_EXPORT_PATH)).toBe('FORBIDDEN');
  });

  it("closes a console when its user loses the role in the VM's project", { tags: ['extended'] }, async () => {
    const token = await createMemberToken(replica, 'console', { shop: 'developer', zebra: 'developer' });
    await expectJobSucceeds(
      'vms.create',
      toCreateInput('running.shop', { ...SMALL_VM, powerState: 'running', nics: [] }),
    );
    const headers = { authorization: `Bearer ${token}`, 'quorate-project': 'shop' };
    const socket = new WebSocket(`ws://${ADDRESS}:8080/v1/vms/running/console/socket?kind=serial`, { headers });
    await once(socket, 'message');
    const closed = once(socket, 'close');
    await revokeRole('console');
    expect(String((await closed)[1])).toContain('FORBIDDEN');
  });

  it("rejects a manifest with another project's resources", async () => {
    const { documents } = JSON.parse(
      (await call({ ...asDeveloper('manifests.export', {}, zebra.token), project: 'zebra' })).text,
    );
    expect(documents.length).toBeGreaterThan(4);
    for (const mode of ['apply', 'delete']) {
      const { state, problems } = await read('manifests.applyRound', { documents, mode, allowDataLoss: true });
      expect({ state, problems }).toMatchObject({
        state: 'rejected',
        problems: documents.map(() => ({ code: 'FORBIDDEN' })),
      });
    }
  });

  it('includes the project in the idempotency check and in the audit entry', async () => {
    const token = await createMemberToken(replica, 'twice', { shop: 'developer', zebra: 'developer' });
    const request = { ...asDeveloper('networks.create', { metadata: { name: 'once' } }, token), idempotencyKey: 'key' };
    expect(await check({ ...request, project: 'shop' }, ['OK'])).toEqual(await call({ ...request, project: 'shop' }));
    await check({ ...request, project: 'zebra' }, ['IDEMPOTENCY_MISMATCH']);
    const { entries } = await query(ListAuditOutputSchema, 'audit.list', { target: 'once.shop' });
    expect(entries.map(({ input }) => JSON.parse(input))).toEqual([
      { metadata: { name: 'once.shop', project: 'shop' }, requestProject: 'shop' },
    ]);
  });

  it("keeps other projects' changes out of open streams, and closes the streams when the roles change", async () => {
    const token = await createMemberToken(replica, 'watcher', { shop: 'viewer' });
    const routes = projectRoutes.filter(({ type, pathParams }) => type === 'subscription' && pathParams.length === 0);
    const streams = await Promise.all(
      routes.map(async (route) => {
        const stream = { route, text: '', response: await open({ token, procedure: route.procedure }) };
        stream.response.on('data', (chunk) => {
          stream.text += chunk;
        });
        return stream;
      }),
    );
    const watches = streams.filter(({ route }) => isResourceRoute(route));
    await expect.poll(() => watches.every(({ text }) => text.includes('isSynced'))).toBe(true);
    await mutate('securityGroups.delete', { name: SECRET, acceptConsequences: 'all' });
    await expectJobSucceeds('vms.delete', { name: SECRET, confirm: SECRET });
    for (const { project, name } of [zebra, shop]) {
      const description = `edited in ${project}`;
      await mutate('projects.setMetadata', { name: project, description });
      await mutate('devices.setMetadata', { name: project === 'shop' ? 'gpu' : SECRET, description });
      for (const { router, plural } of PROJECT_KINDS)
        await mutate(`${router}.setMetadata`, { name: toFullName(name, project, plural), description });
    }
    const listUnaffected = () =>
      watches.filter(({ text }) => !text.includes('edited in shop')).map(({ route }) => route.procedure);
    await expect.poll(listUnaffected).toEqual(['pools.watch']);
    await revokeRole('watcher');
    await expect.poll(() => streams.every(({ response }) => response.complete)).toBe(true);
    for (const { route, text } of streams) expect.soft(findLeaks(text), route.procedure).toEqual([]);
  });

  it('reports a misspelled project instead of an empty list or export', async () => {
    const created = await replica.call('mutation', 'access.tokens.create', { name: 'typist', role: 'admin' });
    const request = { token: CreateApiTokenOutputSchema.parse(created).plaintext, project: 'shpo' };
    for (const procedure of [...PROJECT_KINDS.map(({ router }) => `${router}.list`), 'manifests.export'])
      expect((await call({ ...request, procedure })).text).toContain('project shpo does not exist');
    expect(await call({ ...request, procedure: 'projects.list' })).toMatchObject({ code: 'OK' });
  });

  it('gives a new project nothing of a deleted project with the same name', async () => {
    const { runJob } = createApiHelpers(() => replica);
    await mutate('projects.create', toCreateInput('reused'));
    const previous = await createMemberToken(replica, 'previous team', { reused: 'developer' });
    const name = `${SECRET}.reused`;
    const { id } = await runJob('vms.create', toCreateInput(name, SMALL_VM));
    await expectJobSucceeds('vms.delete', { name, confirm: name });
    const readLists = (token: string) =>
      Promise.all(['jobs.list', 'events.list', 'events.watch'].map((procedure) => call({ token, procedure })));
    for (const { text } of await readLists(previous)) expect(text).toContain(name);
    await mutate('projects.delete', { name: 'reused' });

    await mutate('projects.create', toCreateInput('reused'));
    const token = await createMemberToken(replica, 'next team', { reused: 'developer' });
    await expectJobSucceeds('vms.create', toCreateInput('new.reused', SMALL_VM));
    for (const { text } of await readLists(token)) {
      expect(text).toContain('new.reused');
      expect(text).not.toContain(SECRET);
    }
    for (const { procedure } of projectRoutes.filter(({ rest }) => rest.path.startsWith('/v1/jobs/{id}')))
      await check({ token, procedure, input: { id } }, ['NOT_FOUND']);
    expect((await call({ token, procedure: 'jobs.wait', input: { ids: [id], wait: 0 } })).text).toContain('NOT_FOUND');
  });

  // This is the positive control. Many of these calls fail because the VM is stopped or busy, but none may be denied.
  it('admits a developer to every change in their own project, with the input that was denied for the others', async () => {
    const routes = projectRoutes.filter(
      (route) => route.type === 'mutation' && isResourceRoute(route) && !/^sshKeys/.test(route.procedure),
    );
    const isDeletion = ({ procedure }: Route) => Number(procedure.endsWith('.delete'));
    for (const route of routes.toSorted((a, b) => isDeletion(a) - isDeletion(b))) {
      const input = toInput(route);
      const { code, text } = await check(asDeveloper(route.procedure, input));
      // The remaining routes need the VM under its old name.
      if (route.procedure === 'vms.rename')
        await call(asDeveloper(route.procedure, { name: input.newName, newName: input.name }));
      // These errors follow the access check. The backup is only a record, which is not deleted and has no repository.
      const isMissingPart =
        code === 'NOT_FOUND' && /VM mine\.shop has no|no deleted VM backup|backup repository \w+ does not/.test(text);
      if (!isMissingPart) expect.soft([...DENIED, 'INTERNAL'], `${route.procedure}: ${text}`).not.toContain(code);
    }
  });
});
