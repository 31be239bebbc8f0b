// Implements `quorate cluster site`, which prepares for the loss of all hosts and recovers from it.

import {
  RestoreSiteInputSchema,
  SITE_RESTORE_CONFIRMATION,
  type SiteItem,
  SiteRestoreResultSchema,
  type SiteStatus,
  SiteStatusSchema,
  SiteTaskSchema,
} from '@quorate/core/api/site';
import { describeDisarmedHostRisk } from '@quorate/core/cluster-restore/recovery/generation';
import { pluralize } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatTimeAgo } from '../view/format';
import { formatTable } from '../view/table';
import { confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { COPY_FIRST_OPTION } from './vm-instant-restore';
import { followTask, NO_WAIT_OPTION, type TaskOptions, YES_OPTION } from './vm-task';

type RestoreOptions = TaskOptions & {
  readonly yes?: boolean;
  readonly start: boolean;
  readonly scan: boolean;
  readonly fallbackPool?: string;
  readonly copyFirst?: boolean;
  readonly includeDeleted?: boolean;
};

const KIND_LABELS = { file: 'file', image: 'image', vm: 'VM' } satisfies Record<SiteItem['kind'], string>;

const getStatus = (client: QuorateClient): Promise<SiteStatus> =>
  client.request(SiteStatusSchema, (api, callOptions) => api.site.status.query(undefined, callOptions));

const formatStatus = ({ location, unreachableNodes, items }: SiteStatus, { terminal }: Session): string => {
  const table = formatTable<SiteItem>(
    [
      { title: 'KIND', cell: ({ kind }) => KIND_LABELS[kind] },
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'STATE', cell: ({ state }) => state },
      {
        title: 'BACKUP',
        cell: ({ backedUpAt }) => (backedUpAt === null ? 'NONE' : formatTimeAgo(backedUpAt, terminal.now())),
      },
    ],
    items,
  );
  const withoutBackup = items.filter(({ backedUpAt }) => backedUpAt === null).length;
  return [
    items.length === 0 ? 'The cluster has no files, images or VMs.\n' : table,
    `\nObject store: ${sanitizeLine(location)}\n`,
    withoutBackup === 0 ? '' : `Without a backup in the object store: ${withoutBackup} of ${items.length}\n`,
    unreachableNodes.length === 0 ? '' : `Unreachable hosts: ${unreachableNodes.join(', ')}\n`,
    ...items.map(({ warning }) => (warning === undefined ? '' : `Warning: ${sanitizeLine(warning)}\n`)),
  ].join('');
};

const statusCommand: CommandFactory = (run) =>
  defineCommand('status', 'List the files, images and VMs with their backups in the object store.', [
    'quorate cluster site status',
  ]).action(
    run(async (session) => {
      const status = await getStatus(await session.connect());
      printResult(session, status, () => formatStatus(status, session));
    }),
  );

const uploadCommand: CommandFactory = (run) =>
  defineCommand(
    'upload',
    'Upload new files and images to the object store now. Quorate also does this automatically.',
    ['quorate cluster site upload'],
  )
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait }: TaskOptions) => {
        const client = await session.connect();
        const task = await client.request(SiteTaskSchema, (api, callOptions) =>
          api.site.upload.mutate(undefined, callOptions),
        );
        if (wait) await followTask(session, client, task.jobId);
        printResult(session, task, () => (wait ? 'The files and images were uploaded.\n' : `${task.jobId}\n`));
      }),
    );

const restore = async (session: Session, options: RestoreOptions) => {
  const { yes, wait, start, scan, fallbackPool, includeDeleted, copyFirst } = options;
  const client = await session.connect();
  const status = await getStatus(client);
  const request = { lostNodes: status.unreachableNodes, start, scan, fallbackPool, includeDeleted, copyFirst };
  const input = validateInput(RestoreSiteInputSchema, { ...request, confirm: SITE_RESTORE_CONFIRMATION });
  if (!yes) {
    session.terminal.err(
      `${formatStatus(status, session)}\nEverything that is missing is restored. A scan of the object store may find later backups.\nUnreachable hosts are deleted. Make sure that they are permanently down, or their VMs will run twice.\nA former host whose name a new host uses is also treated as powered off.\n${describeDisarmedHostRisk('this cluster')}\n`,
    );
    await confirm(session, {
      expected: SITE_RESTORE_CONFIRMATION,
      operation: 'restoring the site',
      action: 'restore the site',
      pastParticiple: 'restored',
    });
  }
  const task = await client.request(SiteTaskSchema, (api, callOptions) => api.site.restore.mutate(input, callOptions));
  if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
  const result = SiteRestoreResultSchema.parse((await followTask(session, client, task.jobId)).result);
  const counts = `${pluralize(result.files, 'file')}, ${pluralize(result.images, 'image')} and ${pluralize(result.vms, 'VM')}`;
  const warnings = result.warnings.map((warning) => `Warning: ${sanitizeLine(warning)}\n`);
  printResult(session, result, () => `Restored ${counts}.\n${warnings.join('')}`);
};

const restoreCommand: CommandFactory = (run) =>
  defineCommand(
    'restore',
    'Restore all missing files, images and VMs from the object store. Each VM keeps its identity. Run this command after "quorated restore --from-bucket", when the new hosts have joined. Requires the admin role.',
    ['quorate cluster site restore', 'quorate cluster site restore --fallback-pool local --no-start'],
  )
    .option('--fallback-pool <pool>', 'storage pool for the disks whose own pool is unavailable')
    .option(...COPY_FIRST_OPTION)
    .option('--include-deleted', 'also restore the deleted VMs that still have backups')
    .option('--no-scan', 'use only the VM backups that are already listed')
    .option('--no-start', 'leave all VMs stopped')
    .option(...YES_OPTION)
    .option(...NO_WAIT_OPTION)
    .action(run(restore));

/** `quorate cluster site`: shows what would survive the loss of all hosts, and restores it. */
export const siteCommand: CommandFactory = defineCommandGroup(
  'site',
  'Recover files, images and VMs after the loss of all hosts.',
  [statusCommand, uploadCommand, restoreCommand],
);
