/** What members are to do: lead or not, rest, restart; and whether the cluster can do without one. */

import { setTimeout as sleep } from 'node:timers/promises';
import {
  BeginMaintenanceInputSchema,
  DemotedSchema,
  MemberOutputSchema,
  type Safety,
  SafetySchema,
  SetMemberInputSchema,
} from '@quorate/core/api/duties';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { describeMaintenance } from '@quorate/core/cluster/duties';
import { isUp, LEADERSHIPS, type Leadership, type Member } from '@quorate/core/cluster/member';
import { memberActions } from '@quorate/core/cluster/member-actions';
import { describeReplacing, previewDemotion } from '@quorate/core/cluster/standby';
import { parseDurationMs } from '@quorate/core/config/duration';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { consequences, demotionView, safetyView } from '../view/quorum-change';
import { oneLine } from '../view/table';
import { type AddCommand, checkInput, confirm, findMember, isRetryableQueryError, show, verb } from './command';

const MEMBER = 'member ID or name, as shown by "quorate cluster member list"';
const LOOK_EVERY_MS = 250;
/** A replica with a large database reads it at its start. */
const BACK_WITHIN_MS = 180_000;

/** `wanted` absent: the replica that is asked. */
const connectTo = async (session: Session, wanted: string | undefined) => {
  const client = await session.connect();
  const { members } = await client.members();
  return { client, members, member: findMember(members, wanted ?? members.find(({ isSelf }) => isSelf)?.id ?? '') };
};

const LEADERSHIP_WORDS = {
  any: 'has no leadership preference and can be elected leader',
  preferred: 'is the preferred leader and takes over leadership after being healthy for 10 seconds',
  never: 'is a witness, which votes but transfers leadership if it is elected',
} as const satisfies Record<Leadership, string>;

export const memberSetCommand: AddCommand = (run) =>
  verb(
    'set',
    "Set a voter's leadership preference, or the delay before a standby automatically replaces a failed voter. Does not change quorum.",
    [
      'quorate cluster member set quorate-0 --leadership preferred',
      'quorate cluster member set quorate-2 --leadership never      # a witness on a small or remote host',
      'quorate cluster member set quorate-2 --leadership any',
      'quorate cluster member set quorate-3 --replaces-after 10m    # for a standby',
    ],
  )
    .argument('<member>', MEMBER)
    .addOption(new Option('--leadership <preference>', 'leadership preference of a voter').choices(LEADERSHIPS))
    .option(
      '--replaces-after <duration>',
      'how long a voter must be unreachable before this standby replaces it, or "never"',
    )
    .action(
      run(
        async (
          session,
          { leadership, replacesAfter }: { leadership?: Leadership; replacesAfter?: string },
          [wanted],
        ) => {
          if ((leadership === undefined) === (replacesAfter === undefined))
            throw new AppError('INVALID_INPUT', {
              message: 'specify either --leadership (for a voter) or --replaces-after (for a standby)',
            });
          const { client, member } = await connectTo(session, wanted);
          const input = checkInput(SetMemberInputSchema, {
            id: member.id,
            leadership,
            replacesAfter: replacesAfter === 'never' ? null : replacesAfter,
          });
          const set = await client.ask(MemberOutputSchema, (api, at) => api.cluster.setMember.mutate(input, at));
          const words =
            leadership === undefined
              ? describeReplacing(set.member.replacesAfterMs ?? null)
              : LEADERSHIP_WORDS[set.member.leadership];
          show(session, set, () => `${member.name} ${words}\n`);
        },
      ),
    );

export const memberDemoteCommand: AddCommand = (run) =>
  verb(
    'demote',
    'Demote a voter to a non-voting standby, and wait until the standby is ready. The quorated process keeps running.',
    ['quorate cluster member demote quorate-3', 'quorate cluster member demote quorate-3 --yes --no-wait'],
  )
    .argument('<member>', MEMBER)
    .option('--force', 'demote the voter even if this reduces failure tolerance to an unsafe level')
    .option('--no-wait', 'return as soon as the member is no longer a voter')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(
        async (session, { force = false, wait, yes }: { force?: boolean; wait: boolean; yes?: boolean }, [wanted]) => {
          const { client, members, member } = await connectTo(session, wanted);
          const { id, name } = member;
          const permission = memberActions(members, member).demote;
          if (!yes && permission.allowed && (force || !permission.needsForce)) {
            session.terminal[session.isJson ? 'err' : 'out'](demotionView(member, previewDemotion(members, member)));
            await confirm(session, {
              word: name,
              doing: `demoting ${name}`,
              act: 'demote this voter',
              done: 'changed',
            });
          } else if (!yes)
            throw new AppError(permission.allowed ? 'MEMBER_REMOVE_UNSAFE' : 'CONFLICT', {
              message: `cannot demote ${name}: ${permission.reason}`,
            });
          const demoted = await client.ask(DemotedSchema, (api, at) =>
            api.cluster.demoteMember.mutate({ id, force }, at),
          );
          const isBack = async () =>
            (await client.members()).members.some(
              (one) => one.name === name && one.role === 'standby' && one.phase === 'ready',
            );
          const waits = wait && isUp(member);
          if (waits && !(await keepAsking(session, { ask: isBack, isGood: Boolean, forMs: BACK_WITHIN_MS })))
            throw new AppError('TIMEOUT', {
              message: `${name} is no longer a voter but has not yet rejoined as a standby`,
              hint: 'The demotion may still complete. Check its progress with "quorate status".',
            });
          show(
            session,
            demoted,
            () =>
              `${name} ${waits ? 'is now a standby' : 'is no longer a voter and will rejoin as a standby'}: ${demoted.after.summary}\n`,
          );
        },
      ),
    );

export const memberDrainCommand: AddCommand = (run) =>
  verb(
    'drain',
    'Put a replica in maintenance mode for a limited time. Moves leadership and jobs to other replicas and suppresses warnings about the replica.',
    [
      'quorate cluster member drain quorate-2 --for 2h --reason "new disk"',
      'quorate cluster member drain quorate-2 --json',
    ],
  )
    .argument('<member>', MEMBER)
    .option('--for <duration>', 'how long maintenance mode lasts, up to 30d', '1h')
    .option('--reason <text>', 'reason for the maintenance, shown to other users')
    .action(
      run(async (session, options: { for: string; reason?: string }, [wanted]) => {
        const { client, members, member } = await connectTo(session, wanted);
        const input = checkInput(BeginMaintenanceInputSchema, {
          id: member.id,
          for: options.for,
          reason: options.reason,
        });
        const marked = await client.ask(MemberOutputSchema, (api, at) =>
          api.cluster.beginMaintenance.mutate(input, at),
        );
        const until = formatTime(marked.member.maintenance?.until ?? session.terminal.now());
        show(
          session,
          marked,
          () =>
            `${member.name} is in maintenance mode until ${until}\n${consequences(describeMaintenance(members, member))}`,
        );
      }),
    );

export const memberResumeCommand: AddCommand = (run) =>
  verb('uncordon', 'Take a replica out of maintenance mode.', ['quorate cluster member uncordon quorate-2'])
    .argument('<member>', MEMBER)
    .action(
      run(async (session, _options, [wanted]) => {
        const { client, member } = await connectTo(session, wanted);
        const ended = await client.ask(MemberOutputSchema, (api, at) =>
          api.cluster.endMaintenance.mutate({ id: member.id }, at),
        );
        show(session, ended, () => `${member.name} is no longer in maintenance mode\n`);
      }),
    );

export const memberRestartCommand: AddCommand = (run) =>
  verb('restart', 'Restart a replica if the cluster can keep quorum without it, and wait until the replica is ready.', [
    'quorate cluster member restart quorate-2',
    'quorate cluster member restart quorate-2 --yes --no-wait',
  ])
    .argument('<member>', MEMBER)
    .option('--force', 'restart even if the cluster loses quorum and rejects writes during the restart')
    .option('--no-wait', 'return as soon as the restart begins')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(
        async (session, { force = false, wait, yes }: { force?: boolean; wait: boolean; yes?: boolean }, [wanted]) => {
          const { client, member } = await connectTo(session, wanted);
          const { id, name } = member;
          if (!yes) {
            const safety = await client.ask(SafetySchema, (api, at) => api.cluster.rebootSafe.query({ id }, at));
            session.terminal[session.isJson ? 'err' : 'out'](safetyView(safety));
            if (!force) requireSafe(safety);
            await confirm(session, {
              word: name,
              doing: `restarting ${name}`,
              act: 'restart this replica',
              done: 'restarted',
            });
          }
          const before = wait ? await newestStart(client, member) : null;
          const asked = await client.ask(SafetySchema, (api, at) =>
            api.cluster.restartMember.mutate({ id, force }, at),
          );
          const isBack = async () => ((await newestStart(client, member)) === before ? null : true);
          if (wait && (await keepAsking(session, { ask: isBack, isGood: Boolean, forMs: BACK_WITHIN_MS })) === null)
            throw new AppError('TIMEOUT', {
              message: `timed out waiting for ${name} to become ready after the restart`,
              hint: 'The replica may still be starting. Check its state with "quorate status".',
            });
          show(session, asked, () => `${name} ${wait ? 'has restarted and is ready' : 'is restarting'}\n`);
        },
      ),
    );

/** Id of the event that told of it. */
const newestStart = async (client: QuorateClient, { name }: Member): Promise<string | null> => {
  const { events } = await client.ask(ListEventsOutputSchema, (api, at) =>
    api.events.list.query({ limit: 1, subject: name, type: 'replica.started' }, at),
  );
  return events[0]?.id ?? null;
};

type Asking<T> = { readonly ask: () => Promise<T>; readonly isGood: (answer: T) => boolean; readonly forMs: number };

/** The first good answer, else the last one. Throws what the last try failed with. */
const keepAsking = async <T>({ signal }: Session, { ask, isGood, forMs }: Asking<T>): Promise<T> => {
  const deadline = performance.now() + forMs;
  for (;;) {
    try {
      const answer = await ask();
      if (isGood(answer) || performance.now() >= deadline) return answer;
    } catch (thrown) {
      if (!isRetryableQueryError(toAppError(thrown)) || performance.now() >= deadline) throw thrown;
    }
    await sleep(LOOK_EVERY_MS, undefined, { signal });
  }
};

const requireSafe = ({ isSafe, reasons }: Safety): void => {
  if (!isSafe) throw new AppError('NOT_SAFE', { message: oneLine(reasons.join(' ')), data: { reasons } });
};

const WAIT = ['--wait <duration>', 'how long to keep retrying until the check passes', '0s'] as const;

const tellSafety = async (session: Session, wait: string, ask: () => Promise<Safety>): Promise<void> => {
  const forMs = parseDurationMs(wait);
  if (forMs === null)
    throw new AppError('INVALID_INPUT', {
      message: `invalid --wait ${JSON.stringify(wait)}: expected a duration such as 5s or 10m`,
    });
  const safety = await keepAsking(session, { ask, isGood: ({ isSafe }) => isSafe, forMs });
  show(session, safety, () => safetyView(safety));
  requireSafe(safety);
};

export const failoverSafeCommand: AddCommand = (run) =>
  verb(
    'failover-safe',
    'Check whether another voter could take over without data loss if the leader failed now. Exits with status 0 if failover is safe, or 75 if not.',
    ['quorate cluster failover-safe', 'quorate cluster failover-safe --wait 5s --json'],
  )
    .option(...WAIT)
    .action(
      run(async (session, { wait }: { wait: string }) => {
        const client = await session.connect();
        return tellSafety(session, wait, () =>
          client.ask(SafetySchema, (api, at) => api.cluster.failoverSafe.query({}, at)),
        );
      }),
    );

export const rebootSafeCommand: AddCommand = (run) =>
  verb(
    'reboot-safe',
    'Check whether a replica can be rebooted without losing quorum. Exits with status 0 if it is safe, or 75 if not.',
    [
      'quorate cluster reboot-safe quorate-2',
      'quorate cluster reboot-safe --wait 10m           # check the replica on this host',
    ],
  )
    .argument('[member]', `${MEMBER} (default: the connected replica)`)
    .option(...WAIT)
    .action(
      run(async (session, { wait }: { wait: string }, [wanted]) => {
        const { client, member } = await connectTo(session, wanted);
        return tellSafety(session, wait, () =>
          client.ask(SafetySchema, (api, at) => api.cluster.rebootSafe.query({ id: member.id }, at)),
        );
      }),
    );
