import {
  CompareRecordOutputSchema,
  DiffSnapshotOutputSchema,
  ListRecordKindsOutputSchema,
  ListRecordsOutputSchema,
  RECORD_CHANGES,
  type RecordChange,
  ShowRecordOutputSchema,
} from '@quorate/core/api/browse';
import {
  ApplyRecordRestoreOutputSchema,
  ListRecordRestoresOutputSchema,
  type RecordRestorePlan,
  RecordRestorePlanSchema,
  UndoRecordRestoreOutputSchema,
} from '@quorate/core/api/record-restore';
import { AppError } from '@quorate/core/errors/app-error';
import { Command, Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { comparedView, diffView, recordKindsView, recordsView, recordView } from '../view/browse';
import {
  recordRestorePlanView,
  recordRestoresView,
  recordsRestoredView,
  recordsUndoneView,
} from '../view/record-restore';
import { count } from '../view/words';
import { type AddCommand, confirm, show, verb } from './command';
import { type ListOptions, showPages, withPaging } from './paging';

type BrowseOptions = ListOptions & {
  readonly prefix?: string;
  readonly text?: string;
  readonly record?: string;
  readonly secrets?: boolean;
};
type Browsing = { readonly session: Session; readonly client: QuorateClient; readonly name: string };

export const backupBrowseCommand: AddCommand = (run) =>
  withPaging(
    verb(
      'browse',
      'Browse the records in a cluster backup stored on the connected replica. Requires the operator role.',
    ),
  )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option('--prefix <path>', 'list records whose path starts with this prefix, such as access/users/')
    .option('--text <text>', 'list records whose path contains this text')
    .option('--record <path>', 'show the record at this path, with secrets redacted')
    .option(
      '--secrets',
      'include secrets in the output of --record (requires the admin role and is recorded in the audit log)',
    )
    .addHelpText(
      'after',
      `
Examples:
  quorate backup browse quorate-20260606T031500Z.db
  quorate backup browse quorate-20260606T031500Z.db --prefix schedules/
  quorate backup browse quorate-20260606T031500Z.db --record schedules/nightly --json | jq .record.value`,
    )
    .action(
      run(async (session, { prefix, text, record, secrets, ...paging }: BrowseOptions, [name = '']) => {
        const browsing = { session, client: await session.connect(), name };
        if (record !== undefined) return showRecord(browsing, { path: record, secrets: secrets === true });
        return prefix === undefined && text === undefined
          ? showKinds(browsing)
          : listRecords(browsing, { prefix, text }, paging);
      }),
    );

const showKinds = async ({ session, client, name }: Browsing): Promise<void> => {
  const answer = await client.ask(ListRecordKindsOutputSchema, (api, at) => api.browse.kinds.query({ name }, at));
  return show(session, answer, () => recordKindsView(answer));
};

const listRecords = (
  { session, client, name }: Browsing,
  filter: { readonly prefix: string | undefined; readonly text: string | undefined },
  paging: ListOptions,
): Promise<void> =>
  showPages(session, paging, {
    read: (page) =>
      client.ask(ListRecordsOutputSchema, (api, at) => api.browse.list.query({ name, ...filter, ...page }, at)),
    join: (before, next) => ({
      ...next,
      records: [...before.records, ...next.records],
      searched: before.searched + next.searched,
    }),
    view: recordsView,
  });

const showRecord = async (
  { session, client, name }: Browsing,
  { path, secrets }: { readonly path: string; readonly secrets: boolean },
): Promise<void> => {
  const answer = await client.ask(ShowRecordOutputSchema, (api, at) =>
    secrets ? api.browse.reveal.mutate({ name, path }, at) : api.browse.get.query({ name, path }, at),
  );
  return show(session, answer, () => recordView(answer));
};

type DiffOptions = ListOptions & {
  readonly prefix?: string;
  readonly change?: RecordChange;
  readonly internal?: boolean;
  readonly record?: string;
};

export const backupDiffCommand: AddCommand = (run) =>
  withPaging(
    verb(
      'diff',
      'Show the records that differ between a cluster backup and the live data or another backup. Requires the operator role.',
    ),
  )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .argument('[other]', 'backup to compare with, or "live" for the current data', 'live')
    .option('--prefix <path>', 'compare only records whose path starts with this prefix, such as access/')
    .addOption(new Option('--change <change>', 'show only this type of change').choices([...RECORD_CHANGES]))
    .option('--internal', 'include internal records, such as counters and leases')
    .option('--record <path>', 'show a field-by-field comparison of the record at this path')
    .addHelpText(
      'after',
      `
Examples:
  quorate backup diff quorate-20260606T031500Z.db
  quorate backup diff quorate-20260606T031500Z.db --prefix access/ --change removed --all
  quorate backup diff quorate-20260606T031500Z.db quorate-20260607T031500Z.db --record schedules/nightly`,
    )
    .action(
      run(
        async (
          session,
          { prefix, change, internal: includeInternal, record, ...paging }: DiffOptions,
          [name = '', against = 'live'],
        ) => {
          const client = await session.connect();
          if (record !== undefined) {
            const answer = await client.ask(CompareRecordOutputSchema, (api, at) =>
              api.browse.compare.query({ name, against, path: record }, at),
            );
            return show(session, answer, () => comparedView(answer));
          }
          return showPages(session, paging, {
            read: (page) =>
              client.ask(DiffSnapshotOutputSchema, (api, at) =>
                api.browse.diff.query({ name, against, prefix, change, includeInternal, ...page }, at),
              ),
            join: (before, next) => ({
              ...next,
              differences: [...before.differences, ...next.differences],
              searched: before.searched + next.searched,
            }),
            view: diffView,
          });
        },
      ),
    );

type RestoreOptions = {
  readonly path?: readonly string[];
  readonly prefix?: readonly string[];
  readonly dryRun?: boolean;
  readonly yes?: boolean;
};

export const backupRestoreRecordsCommand: AddCommand = (run) =>
  new Command('restore-records')
    .description(
      'Restore individual records from a cluster backup, after previewing the changes. Requires the admin role, or the operator role with --dry-run.',
    )
    .argument('<backup>', 'backup name, as shown by "quorate backup list"')
    .option('--path <path...>', 'paths of the records to restore, such as schedules/nightly')
    .option(
      '--prefix <path...>',
      'restore all records whose path starts with one of these prefixes, such as schedules/',
    )
    .option('--dry-run', 'show the changes without applying them')
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
Only users, schedules and queue limits can be restored individually. Records that are not in the backup are left unchanged.

Examples:
  quorate backup restore-records quorate-20260606T031500Z.db --path schedules/nightly --dry-run
  quorate backup restore-records quorate-20260606T031500Z.db --prefix schedules/ --yes
  quorate backup undo-records`,
    )
    .action(
      run(async (session, { path, prefix, dryRun, yes }: RestoreOptions, [name = '']) => {
        if ((path === undefined) === (prefix === undefined))
          throw new AppError('INVALID_INPUT', { message: 'specify exactly one of --path and --prefix' });
        // Each is put back, and can be undone, by itself.
        for (const wish of path === undefined
          ? [...new Set(prefix)].map((one) => ({ prefix: one }))
          : [{ paths: [...path] }])
          await restoreSome(session, { name, ...wish }, { dryRun, yes });
      }),
    );

type Wish = { readonly name: string; readonly prefix?: string; readonly paths?: string[] };

const restoreSome = async (
  session: Session,
  wish: Wish,
  { dryRun, yes }: Pick<RestoreOptions, 'dryRun' | 'yes'>,
): Promise<void> => {
  const client = await session.connect();
  const plan = await client.ask(RecordRestorePlanSchema, (api, at) => api.recordRestore.plan.mutate(wish, at));
  if (dryRun) return show(session, plan, () => recordRestorePlanView(plan));
  if (session.isJson) session.terminal.err(yes ? '' : recordRestorePlanView(plan));
  else session.terminal.out(recordRestorePlanView(plan));
  if (!yes && writesOf(plan) > 0)
    await confirm(session, {
      word: 'restore',
      doing: 'restoring records',
      act: `restore ${count(writesOf(plan), 'record')}`,
      done: 'changed',
    });
  const done = await client.ask(ApplyRecordRestoreOutputSchema, (api, at) =>
    api.recordRestore.start.mutate({ ...wish, revision: plan.live.revision }, at),
  );
  return show(session, done, () => recordsRestoredView(done));
};

const writesOf = ({ counts }: RecordRestorePlan): number => counts.create + counts.change;

export const backupUndoRecordsCommand: AddCommand = (run) =>
  verb(
    'undo-records',
    'Undo a "restore-records" operation from the last 24 hours. Requires the admin role. Without an ID, lists recent operations, which requires the operator role.',
    ['quorate backup undo-records', 'quorate backup undo-records 3f2a9c0d7be146b58a1c0e5d94f7b263'],
  )
    .argument('[id]', 'ID of the record restore to undo')
    .option('--skip-changed', 'skip records that were modified after the restore (default: fail if any were modified)')
    .action(
      run(async (session, { skipChanged }: { readonly skipChanged?: boolean }, [id]) => {
        const client = await session.connect();
        if (id === undefined) {
          const list = await client.ask(ListRecordRestoresOutputSchema, (api, at) =>
            api.recordRestore.list.query(undefined, at),
          );
          return show(session, list, () => recordRestoresView(list.restores, session.terminal.now()));
        }
        const undone = await client.ask(UndoRecordRestoreOutputSchema, (api, at) =>
          api.recordRestore.undo.mutate({ id, skipChanged: skipChanged === true }, at),
        );
        return show(session, undone, () => recordsUndoneView(undone.restore, undone.skipped));
      }),
    );
