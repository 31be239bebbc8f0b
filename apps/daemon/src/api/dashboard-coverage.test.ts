// Checks that the dashboard offers every mutation of the API, except for those that are listed here with a reason.

import { readdirSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { declaredProcedures } from './router';

const WORKER_PROTOCOL = 'Part of the protocol with which external workers claim jobs and report on them.';
const PURGE = 'Only on the local admin socket, so that stolen credentials cannot end the recovery period of a backup.';
const BULK_ENQUEUE = 'For programs that enqueue many jobs. The New job dialog enqueues one.';
const LABELS_IN_EDIT_DIALOG = 'The Edit dialog has the labels and the description, and saves them with `update`.';

/** The mutations that have no action in the dashboard, and why an operator does not need one. */
const WITHOUT_ACTION: Readonly<Record<string, string>> = {
  'access.init': 'Only on the local admin socket. The setup page creates the first administrator with `session.setup`.',
  'backups.purge': PURGE,
  'host.join': 'The adopting replica calls this on the new host. The Add host page calls `cluster.addReplica`.',
  'jobs.enqueueBatch': BULK_ENQUEUE,
  'jobs.enqueueMany': BULK_ENQUEUE,
  'jobs.wait': 'A long poll for programs, which changes nothing. The Jobs page shows the state of each job.',
  'loadBalancers.setMetadata': LABELS_IN_EDIT_DIALOG,
  'nodes.delete': 'Remove host calls `hosts.remove`, which also removes the replica.',
  'nodes.uncordon': 'End maintenance calls `hosts.endMaintenance`, which also ends the maintenance of the replica.',
  'securityGroups.setMetadata': LABELS_IN_EDIT_DIALOG,
  'vmBackups.purge': PURGE,
  'vms.checkCloudInit':
    'For the plans of OpenTofu. The forms show the same errors and warnings when they are submitted.',
  'vms.tunnel': 'Forwards a TCP connection for a local program, such as ssh. A browser cannot listen on a port.',
  'workers.claim': WORKER_PROTOCOL,
  'workers.complete': WORKER_PROTOCOL,
  'workers.fail': WORKER_PROTOCOL,
  'workers.heartbeat': WORKER_PROTOCOL,
  'workers.progress': WORKER_PROTOCOL,
  'workers.register': WORKER_PROTOCOL,
  'workers.release': WORKER_PROTOCOL,
  'workers.sync': WORKER_PROTOCOL,
  'workers.unregister': WORKER_PROTOCOL,
};

/** The calls with a computed key, such as `api.vms[action].mutate`, and the values of that key, by file. */
const COMPUTED_KEYS: Readonly<Record<string, readonly string[]>> = {
  'components/labels-dialog.tsx': [
    'devices',
    'nodes',
    'pools',
    'projects',
    'networks',
    'images',
    'vms',
    'vmBackupPolicies',
  ],
  'features/jobs/job-action-dialog.tsx': ['remove'],
  'features/jobs/queue-dialogs.tsx': ['pause', 'resume'],
  'components/delete-resource-dialog.tsx': ['devices', 'projects', 'networks', 'securityGroups', 'loadBalancers'],
  'features/schedules/schedule-action-dialog.tsx': ['pause', 'resume', 'remove', 'run'],
  'features/vms/vm-actions.tsx': ['pause', 'resume'],
  'features/vms/vm-disk-dialogs.tsx': ['attachDisk', 'detachDisk'],
  'features/vms/vm-tabs.tsx': ['revert', 'deleteSnapshot'],
};

const DASHBOARD = new URL('../../../web/src/', import.meta.url);
const CALL = /\b\w+(?:\.\w+|\[[^\]]+\])+(?=\.mutate\b)/g;
const COMPUTED_KEY = /\[[^\]]+\]/;

const sources = readdirSync(DASHBOARD, { recursive: true, encoding: 'utf8' })
  .filter((path) => /\.tsx?$/.test(path) && !/\.test\.|(^|\/)testing\//.test(path))
  .map((path) => {
    const code = readFileSync(new URL(path, DASHBOARD), 'utf8').replaceAll(/^\s*(\/\/|\/?\*).*$/gm, '');
    return { path, code, calls: [...(code.match(CALL) ?? [])] };
  });

/** The paths before `.mutate`, without the name of the client. A destructured router leaves only the end of a path. */
const calledPaths = sources
  .flatMap(({ path, calls }) =>
    calls.flatMap((call) =>
      COMPUTED_KEY.test(call) ? (COMPUTED_KEYS[path] ?? []).map((key) => call.replace(COMPUTED_KEY, `.${key}`)) : call,
    ),
  )
  .map((call) => call.replace(/^(.*\.)?(\w+Api|api)\./, ''))
  .filter((call) => call.includes('.'));

const mutations = declaredProcedures()
  .filter(({ type }) => type === 'mutation')
  .map(({ procedure }) => procedure);

/** An exact match takes precedence, so that a call counts for only one mutation. */
const resolve = (call: string): string[] =>
  mutations.includes(call) ? [call] : mutations.filter((mutation) => mutation.endsWith(`.${call}`));

describe('the dashboard', () => {
  it('calls every mutation that is not listed with a reason, and none that is', () => {
    const called = new Set(calledPaths.map(resolve).flatMap((matches) => (matches.length === 1 ? matches : [])));
    const uncalled = mutations.filter((mutation) => !called.has(mutation));
    expect(uncalled.sort()).toEqual(Object.keys(WITHOUT_ACTION).sort());
  });

  it('has computed keys only in the listed files, which name each listed key', () => {
    const files = sources.filter(({ calls }) =>
      calls.some((call) => call.startsWith('api') && COMPUTED_KEY.test(call)),
    );
    expect(files.map(({ path }) => path).sort()).toEqual(Object.keys(COMPUTED_KEYS).sort());
    const missing = files.flatMap(({ path, code }) =>
      (COMPUTED_KEYS[path] ?? [])
        .filter((key) => !new RegExp(`'${key}'|\\b${key}:`).test(code))
        .map((key) => `${path} does not name ${key}`),
    );
    expect(missing).toEqual([]);
  });
});
