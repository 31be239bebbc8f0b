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
import { recordRestorePlanView, recordRestoresView, recordsRestoredView, recordsUndoneView } from '../view/record-restore';
import { count } from '../view/words';
import { type AddCommand, confirm, show, verb } from './command';
import { type ListOptions, showPages, withPaging } from './paging';

type BrowseOptions = ListOptions & { readonly prefix?: string; readonly text?: string; readonly record?: string; readonly secrets?: boolean };
type Browsing = { readonly session: Session; readonly client: QuorateClient; readonly name: string };

export const backupBrowseCommand: AddCommand = (run) =>
  withPaging(
    verb('browse', 'Look into a snapshot on the replica that answers: its records by kind, those below a prefix, or one of them. Needs the role operator.'),
  )
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .option('--prefix <path>', 'list the records whose path begins with this: access/users/')
    .option('--text <text>', 'list the records whose path contains this')
    .option('--record <path>', 'show this record, without its secrets')
    .option('--secrets', 'with --record: with its secrets; needs the role admin, and stands in the audit log')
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
        return prefix === undefined && text === undefined ? showKinds(browsing) : listRecords(browsing, { prefix, text }, paging);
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
    read: (page) => client.ask(ListRecordsOutputSchema, (api, at) => api.browse.list.query({ name, ...filter, ...page }, at)),
    join: (before, next) => ({ ...next, records: [...before.records, ...next.records], searched: before.searched + next.searched }),
    view: recordsView,
  });

const showRecord = async ({ session, client, name }: Browsing, { path, secrets }: { readonly path: string; readonly secrets: boolean }): Promise<void> => {
  const answer = await client.ask(ShowRecordOutputSchema, (api, at) =>
    secrets ? api.browse.reveal.mutate({ name, path }, at) : api.browse.get.query({ name, path }, at),
  );
  return show(session, answer, () => recordView(answer));
};

type DiffOptions = ListOptions & { readonly prefix?: string; readonly change?: RecordChange; readonly internal?: boolean; readonly record?: string };

export const backupDiffCommand: AddCommand = (run) =>
  withPaging(
    verb('diff', 'Compare a snapshot with the live store, or with another snapshot: what was added, removed and changed since. Needs the role operator.'),
  )
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .argument('[other]', 'another snapshot, or "live"', 'live')
    .option('--prefix <path>', 'only records whose path begins with this: access/')
    .addOption(new Option('--change <change>', 'only these').choices([...RECORD_CHANGES]))
    .option('--internal', 'also what the daemon keeps for itself: counts, leases, claims')
    .option('--record <path>', 'one record, field by field')
    .addHelpText(
      'after',
      `
Examples:
  quorate backup diff quorate-20260606T031500Z.db
  quorate backup diff quorate-20260606T031500Z.db --prefix access/ --change removed --all
  quorate backup diff quorate-20260606T031500Z.db quorate-20260607T031500Z.db --record schedules/nightly`,
    )
    .action(
      run(async (session, { prefix, change, internal: bookkeeping, record, ...paging }: DiffOptions, [name = '', against = 'live']) => {
        const client = await session.connect();
        if (record !== undefined) {
          const answer = await client.ask(CompareRecordOutputSchema, (api, at) => api.browse.compare.query({ name, against, path: record }, at));
          return show(session, answer, () => comparedView(answer));
        }
        return showPages(session, paging, {
          read: (page) => client.ask(DiffSnapshotOutputSchema, (api, at) => api.browse.diff.query({ name, against, prefix, change, bookkeeping, ...page }, at)),
          join: (before, next) => ({ ...next, differences: [...before.differences, ...next.differences], searched: before.searched + next.searched }),
          view: diffView,
        });
      }),
    );

type RestoreOptions = { readonly path?: readonly string[]; readonly prefix?: readonly string[]; readonly dryRun?: boolean; readonly yes?: boolean };

export const backupRestoreRecordsCommand: AddCommand = (run) =>
  new Command('restore-records')
    .description('Put single records of a snapshot back, after showing what that changes. Asks first. Needs the role admin; --dry-run the role operator.')
    .argument('<backup>', 'name, as "quorate backup list" shows it')
    .option('--path <path...>', 'these records: schedules/nightly')
    .option('--prefix <path...>', 'all records whose paths begin with these: schedules/')
    .option('--dry-run', 'show the plan, and change nothing')
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
Users, schedules and the limits of queues can be put back, nothing else. What is there now and not in the snapshot stays.

Examples:
  quorate backup restore-records quorate-20260606T031500Z.db --path schedules/nightly --dry-run
  quorate backup restore-records quorate-20260606T031500Z.db --prefix schedules/ --yes
  quorate backup undo-records`,
    )
    .action(
      run(async (session, { path, prefix, dryRun, yes }: RestoreOptions, [name = '']) => {
        if ((path === undefined) === (prefix === undefined))
          throw new AppError('INVALID_INPUT', { message: 'name the records with either --path or --prefix' });
        // Each is put back, and can be undone, by itself.
        for (const wish of path === undefined ? [...new Set(prefix)].map((one) => ({ prefix: one })) : [{ paths: [...path] }])
          await restoreSome(session, { name, ...wish }, { dryRun, yes });
      }),
    );

type Wish = { readonly name: string; readonly prefix?: string; readonly paths?: string[] };

const restoreSome = async (session: Session, wish: Wish, { dryRun, yes }: Pick<RestoreOptions, 'dryRun' | 'yes'>): Promise<void> => {
  const client = await session.connect();
  const plan = await client.ask(RecordRestorePlanSchema, (api, at) => api.recordRestore.plan.mutate(wish, at));
  if (dryRun) return show(session, plan, () => recordRestorePlanView(plan));
  if (session.isJson) session.terminal.err(yes ? '' : recordRestorePlanView(plan));
  else session.terminal.out(recordRestorePlanView(plan));
  if (!yes && writesOf(plan) > 0)
    await confirm(session, { word: 'restore', doing: 'putting records back', act: `write ${count(writesOf(plan), 'record')}`, done: 'changed' });
  const done = await client.ask(ApplyRecordRestoreOutputSchema, (api, at) => api.recordRestore.start.mutate({ ...wish, revision: plan.live.revision }, at));
  return show(session, done, () => recordsRestoredView(done));
};

const writesOf = ({ counts }: RecordRestorePlan): number => counts.create + counts.change;

export const backupUndoRecordsCommand: AddCommand = (run) =>
  verb('undo-records', 'Take back what "restore-records" put back in the last day; without an id, list it. Needs the role admin; the list the role operator.', [
    'quorate backup undo-records',
    'quorate backup undo-records 3f2a9c0d7be146b58a1c0e5d94f7b263',
  ])
    .argument('[id]', 'of the restore, as the list shows it')
    .option('--skip-changed', 'leave records alone that somebody changed since; otherwise nothing is undone while there are such')
    .action(
      run(async (session, { skipChanged }: { readonly skipChanged?: boolean }, [id]) => {
        const client = await session.connect();
        if (id === undefined) {
          const list = await client.ask(ListRecordRestoresOutputSchema, (api, at) => api.recordRestore.list.query(undefined, at));
          return show(session, list, () => recordRestoresView(list.restores, session.terminal.now()));
        }
        const undone = await client.ask(UndoRecordRestoreOutputSchema, (api, at) =>
          api.recordRestore.undo.mutate({ id, skipChanged: skipChanged === true }, at),
        );
        return show(session, undone, () => recordsUndoneView(undone.restore, undone.skipped));
      }),
    );
