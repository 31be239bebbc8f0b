import { EnqueuedSchema } from '@quorate/core/api/jobs';
import {
  ListSchedulesOutputSchema,
  PutScheduleInputSchema,
  type Schedule,
  ScheduleInputSchema,
  ScheduleOutputSchema,
} from '@quorate/core/api/schedules';
import { formatDuration } from '@quorate/core/config/duration';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { z } from 'zod';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { enqueuedView } from '../view/jobs';
import { scheduleLine, schedulesView, scheduleView } from '../view/schedules';
import { olderLine } from '../view/table';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';
import { type JobOptions, jobOf, withJobOptions } from './job-enqueue';
import { awaitJobs } from './job-outcome';
import { type ListOptions, showPages, withSearch } from './paging';
import { watchPoll } from './watch';

const scheduleListCommand: AddCommand = (run) =>
  withSearch(
    'name, kind, queue or payload',
    verb('list', 'List schedules with their next run time and most recent job.'),
  )
    .addHelpText(
      'after',
      `
Examples:
  quorate schedule list
  quorate schedule list --all --json | jq -r '.schedules[] | select(.problem != null).name'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return showPages(session, options, {
          read: (page) => client.ask(ListSchedulesOutputSchema, (api, at) => api.schedules.list.query(page, at)),
          join: (before, next) => ({
            ...next,
            schedules: [...before.schedules, ...next.schedules],
            unreadable: [...before.unreadable, ...next.unreadable],
          }),
          view: (page) => schedulesView(page, session.terminal.now()) + olderLine('schedule list', page.nextCursor),
        });
      }),
    );

const schedulePauseCommand: AddCommand = (run) =>
  verb('pause', 'Pause a schedule so that it creates no more jobs. Requires the operator role.', [
    'quorate schedule pause nightly',
  ])
    .argument('<schedule>', 'schedule name, as shown by "quorate schedule list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const answer = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.pause.mutate({ name }, at));
        show(session, answer, () => scheduleLine(answer.schedule, session.terminal.now()));
      }),
    );

const scheduleRemoveCommand: AddCommand = (run) =>
  verb('delete', 'Delete a schedule. Jobs that it has already created are kept. Requires the operator role.', [
    'quorate schedule delete nightly',
    'quorate schedule delete nightly --yes',
  ])
    .argument('<schedule>', 'schedule name, as shown by "quorate schedule list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        const client = await session.connect();
        let ifMatch = {};
        if (yes !== true) {
          const { schedule } = await client.ask(ScheduleOutputSchema, (api, at) =>
            api.schedules.get.query({ name }, at),
          );
          ifMatch = { ifMatch: schedule.etag };
          await confirm(session, {
            word: name,
            doing: `deleting schedule ${name}`,
            act: 'delete this schedule (its jobs are kept)',
            done: 'deleted',
          });
        }
        const removed = await client.ask(ScheduleInputSchema, (api, at) =>
          api.schedules.remove.mutate({ name, ...ifMatch }, at),
        );
        show(session, removed, () => `deleted schedule ${removed.name}\n`);
      }),
    );

const scheduleResumeCommand: AddCommand = (run) =>
  verb('resume', 'Resume a paused schedule, starting with its next scheduled run. Requires the operator role.', [
    'quorate schedule resume nightly',
  ])
    .argument('<schedule>', 'schedule name, as shown by "quorate schedule list"')
    .action(
      run(async (session, _options, [name = '']) => {
        const client = await session.connect();
        const answer = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.resume.mutate({ name }, at));
        show(session, answer, () => scheduleLine(answer.schedule, session.terminal.now()));
      }),
    );

const scheduleRunCommand: AddCommand = (run) =>
  verb(
    'run',
    "Enqueue a schedule's job now, even if the schedule is paused. The schedule itself is not affected. Requires the operator role.",
    ['quorate schedule run nightly', 'quorate schedule run nightly --wait && echo done'],
  )
    .argument('<schedule>', 'schedule name, as shown by "quorate schedule list"')
    .option('--wait', 'wait for the job to finish, and exit with the same status as "quorate job wait"')
    .action(
      run(async (session, { wait }: { readonly wait?: boolean }, [name = '']) => {
        const client = await session.connect();
        const enqueued = await client.ask(EnqueuedSchema, (api, at) => api.schedules.run.mutate({ name }, at));
        if (wait === true) return awaitJobs(session, { client, ids: [enqueued.job.id], timeoutMs: null });
        return show(session, enqueued, () => enqueuedView(enqueued, session.terminal.now()));
      }),
    );

type Put = z.input<typeof PutScheduleInputSchema>;
type SetOptions = JobOptions & {
  readonly cron?: string;
  readonly zone?: string;
  readonly every?: string;
  readonly kind?: string;
  readonly missed?: Put['missed'];
  readonly overlap?: Put['overlap'];
  readonly paused?: boolean;
  readonly replace?: boolean;
};

const scheduleSetCommand: AddCommand = (run) =>
  withJobOptions(
    verb(
      'set',
      'Create or update a schedule. When updating, omitted options keep their values. Requires the operator role.',
    )
      .argument('<schedule>', 'schedule name (lowercase letters, digits, ".", "_" and "-")')
      .addOption(
        new Option(
          '--cron <expression>',
          'cron expression with five fields (minute hour day month weekday), or six fields starting with seconds',
        ).conflicts('every'),
      )
      .option('--zone <zone>', 'time zone for --cron, such as Europe/Berlin (default: UTC)')
      .addOption(
        new Option(
          '--every <duration>',
          'run at a fixed interval instead of using --cron, such as 30s, 15m or 1d',
        ).conflicts('zone'),
      )
      .option('--kind <kind>', 'kind of job that the schedule creates'),
  )
    .addOption(
      new Option(
        '--missed <policy>',
        'how to handle runs missed during downtime: skip them, run once, or run all of them (default: once)',
      ).choices(['skip', 'once', 'all']),
    )
    .addOption(
      new Option(
        '--overlap <policy>',
        'whether to create a new job while the previous job is unfinished (default: allow)',
      ).choices(['allow', 'skip']),
    )
    .option('--paused', 'pause the schedule')
    .option('--replace', 'replace the schedule entirely instead of keeping the values of omitted options')
    .addHelpText(
      'after',
      `
Examples:
  quorate schedule set nightly --cron '0 3 * * *' --zone Europe/Berlin --kind command.run --payload @backup.json
  quorate schedule set heartbeat --every 5m --kind http.request --payload '{"url": "https://example.net/ping"}' --overlap skip --missed skip
  quorate schedule set nightly --cron '30 4 * * *'           # change only the run time and keep the job`,
    )
    .action(
      run(async (session, options: SetOptions, [name = '']) => {
        const client = await session.connect();
        const before = options.replace === true ? null : await find(client, name);
        const input = checkInput(PutScheduleInputSchema, await putOf(session, { name, options, before }));
        const answer = await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.put.mutate(input, at));
        show(session, answer, () => scheduleView(answer.schedule, session.terminal.now()));
      }),
    );

const find = async (client: QuorateClient, name: string): Promise<Schedule | null> => {
  try {
    return (await client.ask(ScheduleOutputSchema, (api, at) => api.schedules.get.query({ name }, at))).schedule;
  } catch (thrown) {
    if (isAppError(thrown) && thrown.code === 'NOT_FOUND') return null;
    throw thrown;
  }
};

/** What the options say, and of the rest what was there. Throws INVALID_INPUT. */
const putOf = async (
  session: Session,
  { name, options, before }: { name: string; options: SetOptions; before: Schedule | null },
): Promise<Put> => {
  const timing = timingOf(options, before);
  const kind = options.kind ?? before?.job.kind;
  if (timing === null || kind === undefined)
    throw new AppError('INVALID_INPUT', {
      message: `schedule ${name} does not exist; creating it requires --kind and either --cron or --every`,
    });
  return {
    name,
    timing,
    job: { ...(before === null ? {} : keptOf(before.job)), ...(await jobOf(session, kind, options)) },
    missed: options.missed ?? before?.missed ?? 'once',
    overlap: options.overlap ?? before?.overlap ?? 'allow',
    isPaused: options.paused ?? before?.isPaused ?? false,
    ...(before === null ? {} : { ifMatch: before.etag }),
  };
};

const timingOf = ({ cron, zone, every }: SetOptions, before: Schedule | null): Put['timing'] | null => {
  if (every !== undefined) return { every };
  const old = before?.timing;
  if (old !== undefined && 'everyMs' in old && cron === undefined) {
    if (zone === undefined) return { every: formatDuration(old.everyMs) };
    throw new AppError('INVALID_INPUT', {
      message: '--zone applies only to cron schedules, and this schedule uses a fixed interval',
    });
  }
  const expression = cron ?? (old !== undefined && 'cron' in old ? old.cron : undefined);
  if (expression === undefined) return null;
  return { cron: expression, zone: zone ?? (old !== undefined && 'zone' in old ? old.zone : 'UTC') };
};

const keptOf = ({ retry, timeoutMs, replica, ...job }: Schedule['job']): Put['job'] => ({
  ...job,
  ...(replica === null ? {} : { replica }),
  ...(timeoutMs === null ? {} : { timeout: formatDuration(timeoutMs) }),
  ...(retry === null
    ? {}
    : { retry: { ...retry, first: formatDuration(retry.first), cap: formatDuration(retry.cap) } }),
});

const scheduleShowCommand: AddCommand = (run) =>
  verb('show', 'Show the details of a schedule, including its last run and its next five run times.', [
    'quorate schedule show nightly',
    `quorate schedule show nightly --json | jq -r '.schedule.next[0]'`,
  ])
    .argument('<schedule>', 'schedule name, as shown by "quorate schedule list"')
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, { watch }: { readonly watch?: boolean }, [name = '']) => {
        const client = await session.connect();
        const read = () => client.ask(ScheduleOutputSchema, (api, at) => api.schedules.get.query({ name }, at));
        const view = ({ schedule }: Awaited<ReturnType<typeof read>>) => scheduleView(schedule, session.terminal.now());
        if (watch === true) return watchPoll(session, read, view);
        const answer = await read();
        return show(session, answer, () => view(answer));
      }),
    );
/** `quorate schedule …`. */
export const scheduleCommand = noun(
  'schedule',
  'Manage recurring jobs that run on a cron schedule or at a fixed interval.',
  [
    scheduleListCommand,
    scheduleShowCommand,
    scheduleSetCommand,
    schedulePauseCommand,
    scheduleResumeCommand,
    scheduleRunCommand,
    scheduleRemoveCommand,
  ],
);
