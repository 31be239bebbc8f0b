/** Uses up the budgets on the requests of a project, and floods the replicas, for the drill `noisy-project`. */
import { setMaxListeners } from 'node:events';
import { request } from 'node:http';
import { text as readText } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import { API_VERSION } from '@quorate/core/api/resources';
import { PROJECT_HEADER } from '@quorate/core/resources/names';
import type { HttpRequest } from '../harness/http';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { TINY_GUEST } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';
import {
  DEVELOPERS,
  LIMITS,
  NOISY,
  type NoisyProject,
  type Reply,
  range,
  repeatUntilRejected,
  send,
} from './noisy-client';
import { RUNNING_VMS, toGroupSpec, toVmName } from './noisy-records';

type HeldRequest = Pick<HttpRequest, 'method' | 'path' | 'headers'> & {
  /** Sent instead of a complete body, so that the request stays open. */
  readonly body?: string;
};

const MANIFEST_DOCUMENTS = 400;
const PACKAGES_PER_DOCUMENT = 39_000;
const CALLS_PER_BATCH = 16;
/** The pauses keep the drill's own process from using the CPU time that the cluster needs. */
const PAUSE_MS = { batch: 150, update: 250, manifest: 2_000 };
const WEBSOCKET_HEADERS = {
  connection: 'upgrade',
  upgrade: 'websocket',
  'sec-websocket-version': '13',
  'sec-websocket-key': Buffer.alloc(16).toString('base64'),
};

/** Each document has a valid cloud-config of 470 KB, in about 2 KB. The documents differ, so each one is parsed. */
const createManifest = () => {
  const packages = gzipSync(`#cloud-config\npackages:\n${'  - package\n'.repeat(PACKAGES_PER_DOCUMENT)}`);
  const documents = range(MANIFEST_DOCUMENTS).map((index) => {
    const userDataBase64 = Buffer.concat([packages, gzipSync(`  - package-${index}\n`)]).toString('base64');
    const spec = { ...TINY_GUEST, cloudInit: { userDataBase64 } };
    return { apiVersion: API_VERSION, kind: 'VM', metadata: { name: `planned-${index}` }, spec };
  });
  return { documents };
};

const toGroupUpdate = (group: number) => ({ name: `group-${group}`, spec: toGroupSpec(group) });

/** Opens requests that stay open until `signal` aborts. Resolves with the first response that rejects one of them. */
const hold = (
  { developer }: NoisyProject,
  { count, signal }: { readonly count: number; readonly signal: AbortSignal },
  toRequest: (index: number) => HeldRequest,
): Promise<Reply> => {
  const open = (index: number) =>
    new Promise<Reply>((resolve, reject) => {
      const { replica, token } = developer(index);
      const { method = 'GET', path, headers, body } = toRequest(index);
      const allHeaders = { ...headers, authorization: `Bearer ${token}`, [PROJECT_HEADER]: NOISY };
      const held = request(`${replica.publicUrl}${path}`, { method, headers: allHeaders, agent: false });
      signal.addEventListener('abort', () => held.socket?.destroy());
      held.on('error', reject);
      held.on('upgrade', (_response, socket) => socket.on('error', reject).resume());
      held.on('response', (response) => {
        const { statusCode: status = 0 } = response;
        if (status < 400) response.on('error', reject).resume();
        else readText(response).then((text) => resolve({ status, text }), reject);
      });
      held.end(body);
    });
  return Promise.race(range(count).map(open));
};

/**
 * Uses up the budget on open requests of the first replica. Watches and consoles stay open until `signal`
 * aborts. The long polls for the job end earlier, because they would keep all further requests from the replica.
 */
export const fillOpenRequests = async (noisy: NoisyProject, jobId: string, signal: AbortSignal): Promise<void> => {
  const watches = hold(noisy, { count: 24, signal }, () => ({ path: '/v1/events/watch' }));
  const consoles = hold(noisy, { count: 24, signal }, (index) => ({
    path: `/v1/vms/${toVmName(index % RUNNING_VMS)}/console/socket?kind=serial`,
    headers: WEBSOCKET_HEADERS,
  }));
  const polls = new AbortController();
  setMaxListeners(0, polls.signal);
  const calls = hold(noisy, { count: LIMITS.openRequests, signal: polls.signal }, () => ({
    method: 'POST',
    path: '/v1/jobs/wait',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ ids: [jobId], wait: 60 }),
  }));
  await noisy.expectExceeded('openRequests', Promise.race([watches, consoles, calls])).finally(() => polls.abort());
  const { replica, token } = noisy.developer();
  await waitFor(async () => (await replica.call({ path: '/v1/projects', token })).status === 200, {
    timeoutMs: 30_000,
    description: 'the slots of the long polls to be free',
  });
};

/** Updates large security groups on all replicas, each time with a new idempotency key, until they are rejected. */
export const fillWrites = async ({ admin, developer, expectExceeded, replicas }: NoisyProject): Promise<void> => {
  const update = (index: number) =>
    send(developer(index, replicas[index]), 'securityGroups.update', toGroupUpdate(index));
  const command = `project set ${NOISY} --budget changeBytes=default`;
  expectSuccess(command, await admin.replica.quorate(command.split(' '), { timeoutMs: 90_000 }));
  await Promise.all(
    replicas.map((_, index) =>
      expectExceeded(
        'changeBytes',
        repeatUntilRejected(() => update(index)),
      ),
    ),
  );
};

/** Sends a manifest that is expensive to parse, until the first replica rejects it. */
export const fillCpuTime = async ({ developer, expectExceeded }: NoisyProject): Promise<void> => {
  const manifest = createManifest();
  const plan = () => send(developer(), 'manifests.plan', manifest);
  await expectExceeded('cpuSecondsPerMinute', repeatUntilRejected(plan));
};

/**
 * Sends reads, updates and manifests to every replica until `signal` aborts, whatever the responses are. Resolves when
 * every replica has rejected a read because of the request rate.
 */
export const startFlood = async (noisy: NoisyProject, signal: AbortSignal): Promise<void> => {
  const manifest = createManifest();
  const batch = `/trpc/${Array(CALLS_PER_BATCH).fill('cluster.status').join()}?batch=1&input=%7B%7D`;
  const rejections = new Map<Replica, Reply>();
  let lastResponse = '';
  const repeat = async (pauseMs: number, replica: Replica, call: HttpRequest): Promise<void> => {
    for (; !signal.aborted; await sleep(pauseMs)) {
      const headers = { [PROJECT_HEADER]: NOISY };
      const response = await replica.call({ ...call, headers, timeoutMs: 60_000 }).catch(() => null);
      lastResponse = response?.text ?? 'missing';
      if (response?.text.includes('(requestsPerMinute)')) rejections.set(replica, response);
    }
  };
  for (const replica of noisy.replicas)
    for (const index of range(DEVELOPERS))
      void repeat(PAUSE_MS.batch, replica, { path: batch, token: noisy.developer(index).token });
  for (const replica of noisy.replicas) {
    const findRejection = () => {
      const rejection = rejections.get(replica);
      if (rejection === undefined) throw new Error(`the last response was ${lastResponse.slice(0, 600)}`);
      return rejection;
    };
    const wait = { timeoutMs: 120_000, description: `${replica.name} to limit the request rate` };
    await noisy.expectExceeded('requestsPerMinute', await waitFor(findRejection, wait));
  }
  // The expensive requests start last, so that they cannot slow the reads down to less than the allowed rate.
  for (const replica of noisy.replicas) {
    const post = { method: 'POST', token: noisy.developer().token } as const;
    void repeat(PAUSE_MS.update, replica, { ...post, path: '/trpc/securityGroups.update', body: toGroupUpdate(0) });
    void repeat(PAUSE_MS.manifest, replica, { ...post, path: '/trpc/manifests.plan', body: manifest });
  }
};
