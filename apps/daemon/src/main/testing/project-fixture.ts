// Seeds projects on a real replica, and calls its routes with an API token.

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { FileUploadSchema } from '@quorate/core/api/files';
import { imageFileName } from '@quorate/core/api/images';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import { PROJECT_HEADER, toFullName } from '@quorate/core/resources/names';
import { toBytes } from '@quorate/core/resources/size';
import { expect } from 'vitest';
import { type RestOperation, restOperations } from '../../api/rest/operations';
import { vmBackupCodec } from '../../modules/resources/definitions/vm-backup';
import { createBackupRecord } from '../../modules/vm-backups/testing/backup-record';
import { keysForKind } from '../../platform/store/keys';
import { createApiHelpers, toCreateInput } from './api-helpers';
import { type LocalReplica, runEtcdctl } from './local-replica';

/** One call. `project` is the value of the header. The default transport is tRPC. */
export type Call = {
  readonly token: string;
  readonly procedure: string;
  readonly input?: Readonly<Record<string, unknown>>;
  readonly project?: string | undefined;
  readonly transport?: 'tRPC' | 'REST';
  readonly idempotencyKey?: string;
};
/** `code` is the error code, or `OK`. `text` is the body without the request ID. */
export type Answer = { readonly code: string; readonly text: string };
/** A project with one resource of each kind. All have the local name `name`. The backup and a job have the ID `id`. */
export type SeededProject = { readonly project: string; readonly name: string; readonly id: string };

export const SMALL_VM = { memory: '16MiB', powerState: 'stopped', image: 'tiny' };
/** The kinds whose resources belong to a project. */
export const PROJECT_KINDS = Object.values(RESOURCE_KINDS).filter(({ scope }) => scope === 'project');

/** Returns the content and the checksum of a raw disk image that is unique for `seed`. */
const createImageContent = (seed: string) => {
  const content = Buffer.alloc(2 ** 16, seed);
  return { content, sizeBytes: content.length, sha256: createHash('sha256').update(content).digest('hex') };
};

const toTrpcRequest = ({ procedure, type, input: schema }: RestOperation, input: Call['input'] = {}) => {
  const path = `/trpc/${procedure}`;
  if (type === 'mutation') return { method: 'POST', path, body: input };
  return {
    method: 'GET',
    path: schema ? `${path}?input=${encodeURIComponent(JSON.stringify(input))}` : path,
    body: null,
  };
};

const toRestRequest = ({ rest, pathParams }: RestOperation, input: Call['input'] = {}) => {
  const path = rest.path.replaceAll(/\{(\w+)\}/g, (_, name) => encodeURIComponent(String(input[name] ?? 1)));
  const fields = Object.entries(input).filter(([name]) => !pathParams.includes(name));
  if (rest.method !== 'GET' && rest.method !== 'DELETE')
    return { method: rest.method, path, body: Object.fromEntries(fields) };
  const query = fields.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return { method: rest.method, path: `${path}?${query.join('&')}`, body: null };
};

/** Creates a client for the public listener at `address`. */
export const createRouteClient = (address: string) => {
  const operations = restOperations().filter(({ aliasOf }) => aliasOf === null);
  const open = async ({ token, procedure, input, project, transport, idempotencyKey }: Call) => {
    const operation = operations.find((entry) => entry.procedure === procedure);
    if (operation === undefined) throw new Error(`unknown procedure ${procedure}`);
    const { body, ...target } = (transport === 'REST' ? toRestRequest : toTrpcRequest)(operation, input);
    const headers = {
      authorization: `Bearer ${token}`,
      ...(body && { 'content-type': 'application/json' }),
      ...(project && { [PROJECT_HEADER]: project }),
      ...(idempotencyKey && { 'idempotency-key': idempotencyKey }),
    };
    const sent = request({ host: address, port: 8080, ...target, headers }).end(body ? JSON.stringify(body) : '');
    return ((await once(sent, 'response'))[0] as IncomingMessage).setEncoding('utf8');
  };
  /** Reads a response. A stream is read up to its first event with data. */
  const call = async (options: Call): Promise<Answer> => {
    const response = await open(options);
    let text = '';
    for await (const chunk of response) {
      text += chunk;
      if (/^data: (?!.*reconnectAfterInactivityMs).+\n/m.test(text)) break;
    }
    const isError = (response.statusCode ?? 0) >= 400 || /^event: (serialized-error|problem)/m.test(text);
    const code = isError ? /"code":"(\w+)"/.exec(text.slice(text.indexOf('"problem":') + 1))?.[1] : 'OK';
    return { code: code ?? text, text: text.replaceAll(/"(requestId|instance)":"[^"]*"|^(: .*|id: .*)?\n/gm, '') };
  };
  return { operations, open, call };
};

/** Creates an API token with the role `member` and the given project roles, and returns its secret. */
export const createMemberToken = async (replica: LocalReplica, name: string, projectRoles: object): Promise<string> =>
  CreateApiTokenOutputSchema.parse(
    await replica.call('mutation', 'access.tokens.create', { name, role: 'member', projectRoles }),
  ).plaintext;

/** Creates the bridge network `lan`, which `seedProject` requires. */
export const seedBridge = (replica: LocalReplica) => {
  const range = { first: '192.0.2.10', last: '192.0.2.20' };
  const spec = { type: 'bridge', bridge: 'br0', cidr: '192.0.2.0/24', range };
  return replica.call('mutation', 'networks.create', toCreateInput('lan', spec));
};

/** Creates one resource of each kind in a project, on the node `n1`. Returns a developer's token and the VM. */
export const seedProject = async (replica: LocalReplica, project: string, name: string) => {
  const { getVm, mutate, runJob, expectJobSucceeds } = createApiHelpers(() => replica);
  const { call } = createRouteClient(replica.address);
  // The access tests send thousands of requests with one token.
  const budgets = {
    requestsPerMinute: 1_000_000,
    cpuSecondsPerMinute: 600,

    changeBytes: '1GiB',
  };
  const spec = { bridges: ['lan'], publishedPorts: '23000-23009', backupRetentionDays: 0, budgets };
  if (project !== 'default') await mutate('projects.create', toCreateInput(project, spec));
  const token = await createMemberToken(replica, `${name} ${project}`, { [project]: 'developer' });
  const change = async (procedure: string, input: Record<string, unknown>) => {
    const { code, text } = await call({ token, procedure, input });
    expect(code, text).toBe('OK');
  };
  const { content, ...declared } = createImageContent(project);
  const file = imageFileName(toFullName(name, project, 'images'));
  const ticket = FileUploadSchema.parse(await mutate('files.upload', { name: file, ...declared }));
  const put = { method: 'PUT', headers: { 'content-type': 'application/octet-stream' }, body: new Uint8Array(content) };
  expect((await fetch(`http://${replica.address}:8080${ticket.content}`, put)).status).toBe(201);
  const image = toCreateInput({ name, project }, { file, format: 'raw' });
  const fullName = toFullName(name, project);
  const nics = [{ network: 'default', forwards: [{ hostPort: 23_000 + project.length, guestPort: 22 }] }];
  const [{ id, error }] = await Promise.all([
    runJob('vms.create', toCreateInput({ name, project, labels: { app: 'web' } }, { ...SMALL_VM, nics })),
    expectJobSucceeds('images.create', image),
  ]);
  expect(error).toBeNull();
  await change('vms.update', { name, addNic: { network: 'lan' } });
  // A kind that is not listed here gets the spec of its example.
  const specs: Readonly<Record<string, object>> = {
    networks: {},
    securityGroups: { selector: 'app=web' },
    loadBalancers: { selector: 'app=web', port: 80, network: name },
    vmBackupPolicies: { selector: '', schedule: { cron: '0 3 29 2 *' }, destination: { node: 'n1' } },
  };
  for (const { router, example } of PROJECT_KINDS)
    if (router !== 'vms' && router !== 'images')
      await change(`${router}.create`, toCreateInput(name, specs[router] ?? example.spec));
  const vm = await getVm(fullName);
  // Only the record of the backup is written, because restic needs seconds to create a repository.
  const sample = createBackupRecord(1, { id, takenBy: name });
  const backup = vmBackupCodec.encode({
    ...sample,
    vm: {
      ...sample.vm,
      ...{ id: vm.metadata.id, name: fullName, project, memoryBytes: toBytes(vm.spec.memory) },
      devices: { ...sample.vm.devices, disks: [{ slot: 0 }] },
    },
    content: sample.content && { ...sample.content, files: [{ name: 'disk0.raw', sizeBytes: 2 ** 20 }] },
    place: { kind: 'node', node: 'n1', pool: { name: 'local', type: 'dir', path: null } },
  });
  await runEtcdctl(replica, 'put', keysForKind('compute/vm-backups').getKey(id), Buffer.from(backup).toString());
  return { project, name, id, token, vm };
};
