/**
 * Uses up the budgets on what a project stores, for the drill `noisy-project`. These budgets also bind administrators,
 * who have no limit on their request rate. An administrator therefore fills each budget, and a developer exceeds it.
 */

import { randomBytes } from 'node:crypto';
import { EnqueuedJobsSchema } from '@quorate/core/api/jobs';
import { MAX_LABELS } from '@quorate/core/resources/metadata';
import { expect } from 'vitest';
import * as z from 'zod';
import { type NewVmSpec, TINY_GUEST, toNewVm, waitForJob } from '../harness/vm-requests';
import {
  FIRST_PORT,
  LIMITS,
  mutate,
  NOISY,
  type NoisyProject,
  PORT_FORWARDS,
  range,
  repeatUntilRejected,
  SHARED_POOL,
  send,
} from './noisy-client';

export const NODES = ['a', 'b'] as const;
/** The first VMs run on node a, so that they have consoles. Of the stopped VMs, those with an even index are on a. */
export const RUNNING_VMS = 3;
const FIRST_IMAGE_SOURCE = 10;
const RULES_PER_GROUP = 128;
const JOBS_PER_REQUEST = 500;
const CONCURRENCY = 6;
const USED_NETWORKS = 10;
const NICS = 2 * LIMITS.vms;
const SELECTORS = 20;
/** The rules take the rest of the budget. Each selector matches all VMs, and counts once for every five NICs. */
const RULES = LIMITS.networkEntries - NICS - PORT_FORWARDS - (SELECTORS * NICS) / 5;
/** The size in a record of the longest label that `toPadding` creates. */
const LABEL_BYTES = 384;
/** The share of `recordBytes` that the labels of the VMs take. */
const VM_LABELS_SHARE = 0.6;

const TaskSchema = z.object({ jobId: z.string() });

export const toVmName = (index: number): string => `vm-${index}.${NOISY}`;
const toNetworkName = (index: number): string => `network-${index % USED_NETWORKS}.${NOISY}`;
const toSelector = (index: number): string => `app=noise,!unused-${index % SELECTORS}`;

const toPadding = (count: number): Record<string, string> =>
  Object.fromEntries(
    range(count).map((index) => [`${'p'.repeat(250)}/${String(index).padStart(63, '0')}`, 'v'.repeat(63)]),
  );

/** Returns the indexes of the items that one of the VMs gets if `total` items are dealt to all VMs. */
const listShare = (total: number, vm: number): number[] => range(total).filter((item) => item % LIMITS.vms === vm);

const toVm = (index: number) => {
  const ports = listShare(PORT_FORWARDS, index);
  const forwards = ports.map((port) => ({ hostPort: FIRST_PORT + port, guestPort: 1_000 + port }));
  const nics = range(NICS / LIMITS.vms).map((slot) => ({
    network: toNetworkName(index + slot),
    forwards: slot === 0 ? forwards : [],
  }));
  const isRunning = index < RUNNING_VMS;
  const node = NODES[isRunning ? 0 : index % NODES.length];
  const labelCount = Math.floor((VM_LABELS_SHARE * LIMITS.recordBytes) / LIMITS.vms / LABEL_BYTES);
  const labels = { app: 'noise', ...toPadding(Math.min(labelCount, MAX_LABELS - 1)) };
  return toNewVm(toVmName(index), { ...TINY_GUEST, node, nics, powerState: isRunning ? 'running' : 'stopped' }, labels);
};

/** The first groups have the most rules that a group can have. Each call returns new descriptions of the same size. */
export const toGroupSpec = (group: number) => {
  const rules = range(RULES)
    .slice(group * RULES_PER_GROUP, (group + 1) * RULES_PER_GROUP)
    .map((rule) => ({
      protocol: 'tcp',
      ports: [String(rule + 1)],
      peer: { type: 'selector', selector: toSelector(rule) },
      description: randomBytes(192).toString('base64'),
    }));
  const half = RULES_PER_GROUP / 2;
  return { selector: toSelector(group), inbound: rules.slice(0, half), outbound: rules.slice(half) };
};

const toBalancerSpec = (index: number) => ({ network: toNetworkName(index), port: 80, selector: 'app=none' });

/** The kinds whose number has a budget, with the prefix of their names. */
const KINDS = {
  networks: { prefix: 'network', toSpec: () => ({}) },
  securityGroups: { prefix: 'group', toSpec: toGroupSpec },
  loadBalancers: { prefix: 'balancer', toSpec: toBalancerSpec },
  images: { prefix: 'image', toSpec: (index: number) => ({ vm: toVmName(FIRST_IMAGE_SOURCE + index) }) },
  backupPolicies: {
    prefix: 'policy',
    toSpec: () => ({ selector: '', schedule: { cron: '0 3 * * *' }, destination: { node: NODES[0] }, isPaused: true }),
  },
} satisfies Record<string, { prefix: string; toSpec: (index: number) => object }>;
type Kind = keyof typeof KINDS;

const toRouter = (kind: Kind): string => (kind === 'backupPolicies' ? 'vmBackupPolicies' : kind);

const mapConcurrently = async <T>(count: number, map: (index: number) => Promise<T>): Promise<T[]> => {
  const results: T[] = [];
  const indexes = range(count).values();
  const work = async (): Promise<void> => {
    for (const index of indexes) results.push(await map(index));
  };
  await Promise.all(range(CONCURRENCY).map(work));
  return results;
};

const waitForTasks = async ({ admin }: NoisyProject, tasks: readonly unknown[]): Promise<void> => {
  for (const task of tasks) await waitForJob(admin.replica, TaskSchema.parse(task).jobId, 180_000);
};

/** Creates the allowed number of resources of a kind, expects that one more is rejected, and returns the responses. */
const fillKind = async ({ admin, developer, expectExceeded }: NoisyProject, kind: Kind): Promise<unknown[]> => {
  const { prefix, toSpec } = KINDS[kind];
  const procedure = `${toRouter(kind)}.create`;
  const toInput = (index: number) => ({ metadata: { name: `${prefix}-${index}` }, spec: toSpec(index) });
  const created = await mapConcurrently(LIMITS.resourcesPerKind, (index) => mutate(admin, procedure, toInput(index)));
  await expectExceeded('resourcesPerKind', send(developer(), procedure, toInput(LIMITS.resourcesPerKind)));
  return created;
};

/** Exceeds the budgets on space in pools, and creates nothing. */
export const exceedPoolSpace = async ({ developer, expectExceeded }: NoisyProject): Promise<void> => {
  const size = '64TiB';
  const create = (spec: NewVmSpec) =>
    send(developer(), 'vms.create', toNewVm(`large.${NOISY}`, { ...TINY_GUEST, node: NODES[0], nics: [], ...spec }));
  await expectExceeded('poolPercent', create({ diskSize: size, pool: SHARED_POOL }));
  await expectExceeded('localPoolPercent', create({ disks: range(4).map(() => ({ size })) }));
};

/** Uses up the budgets on networks, VMs and images. */
export const fillVms = async (noisy: NoisyProject): Promise<void> => {
  const { admin, developer, expectExceeded } = noisy;
  await fillKind(noisy, 'networks');
  const last = LIMITS.vms - 1;
  const tasks = await mapConcurrently(last, (index) => mutate(admin, 'vms.create', toVm(index)));
  tasks.push(await mutate(developer(), 'vms.create', toVm(last)));
  await expectExceeded('vms', send(developer(), 'vms.create', toVm(LIMITS.vms)));
  await waitForTasks(noisy, tasks);
  await waitForTasks(noisy, await fillKind(noisy, 'images'));
};

/** Uses up the budgets on security groups, load balancers and network entries. */
export const fillNetworkState = async (noisy: NoisyProject): Promise<void> => {
  const { developer, expectExceeded } = noisy;
  await fillKind(noisy, 'securityGroups');
  await fillKind(noisy, 'loadBalancers');
  const last = LIMITS.resourcesPerKind - 1;
  const spec = toGroupSpec(last);
  const update = (fields: object) =>
    send(developer(), 'securityGroups.update', { name: `group-${last}`, spec: { ...spec, ...fields } });
  await expectExceeded(
    'networkEntries',
    update({ inbound: [...spec.inbound, { protocol: 'any', peer: { type: 'any' } }] }),
  );
  await expectExceeded('networkEntries', update({ selector: 'app=other' }));
};

/** Uses up the budgets on backup policies and API tokens. */
export const fillOtherRecords = async (noisy: NoisyProject): Promise<void> => {
  const { developer } = noisy;
  await fillKind(noisy, 'backupPolicies');
  const toToken = (index: number) => ({ name: `token ${index}`, role: 'member', projectRoles: { [NOISY]: 'viewer' } });
  const createToken = (index: number) => send(developer(), 'access.tokens.create', toToken(index));
  expect((await repeatUntilRejected(createToken)).text).toContain('at most 100 API tokens');
};

/** Adds labels to one resource after another, until the records of the project cannot grow any more. */
export const fillRecordBytes = async ({ admin, developer, expectExceeded }: NoisyProject): Promise<void> => {
  const labels = toPadding(MAX_LABELS);
  for (const kind of Object.keys(KINDS) as Kind[])
    for (const index of range(LIMITS.resourcesPerKind)) {
      const request = [`${toRouter(kind)}.setMetadata`, { name: `${KINDS[kind].prefix}-${index}`, labels }] as const;
      if ((await send(admin, ...request)).status !== 200)
        return expectExceeded('recordBytes', send(developer(), ...request));
    }
  throw new Error('the labels of all resources did not use up the budget recordBytes');
};

/** Fills the project's backlog with delayed backups, and returns the ID of one of these jobs. */
export const fillWaitingJobs = async ({ admin, developer, expectExceeded }: NoisyProject): Promise<string> => {
  const job = { kind: 'vm.backup', payload: { vm: toVmName(0) }, delay: '1h' };
  let jobId = '';
  for (let left = LIMITS.waitingJobs; left > 0; left -= JOBS_PER_REQUEST) {
    const jobs = range(Math.min(left, JOBS_PER_REQUEST)).map(() => job);
    jobId = EnqueuedJobsSchema.parse(await mutate(admin, 'jobs.enqueueMany', { jobs })).jobs[0]?.job.id ?? '';
  }
  await expectExceeded('waitingJobs', send(developer(), 'vmBackupPolicies.run', { name: 'policy-0' }));
  return jobId;
};
