/**
 * Implements the maintenance subcommands of `quorate cluster member` (`set`, `demote`, `drain`, `uncordon` and
 * `restart`), and the `failover-safe` and `reboot-safe` checks of `quorate cluster`.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import {
  DemoteMemberOutputSchema,
  MemberOutputSchema,
  SetMemberInputSchema,
  StartMaintenanceInputSchema,
} from '@quorate/core/api/member-operations';
import { describeMaintenance } from '@quorate/core/cluster/duties';
import { isUp, LEADERSHIPS, type Leadership, type Member } from '@quorate/core/cluster/member';
import { memberActions } from '@quorate/core/cluster/member-actions';
import { describeReplacementPolicy, previewDemotion } from '@quorate/core/cluster/standby';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { describeHostedVms, RebootSafetySchema, type Safety, SafetySchema } from '@quorate/core/health/safety';
import { parseDurationMs } from '@quorate/core/text/duration';
import { formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatConsequences, formatDemotion, formatSafety } from '../view/quorum-change';
import { confirm, defineCommand, findMember, isRetryableQueryError, printResult, validateInput } from './command';

const MEMBER_HELP = 'member ID or name, as shown by "quorate cluster member list"';
const POLL_INTERVAL_MS = 250;
/** How long to wait for a replica to become ready again. A replica with a large database takes time to load it. */
const READY_TIMEOUT_MS = 180_000;

/** Connects to the cluster and finds a member. Without `idOrName`, finds the member of the connected replica. */
const connectAndFindMember = async (session: Session, idOrName: string | undefined) => {
  const client = await session.connect();
  const { members } = await client.members();
  return { client, members, member: findMember(members, idOrName ?? members.find(({ isSelf }) => isSelf)?.id ?? '') };
};

const LEADERSHIP_DESCRIPTIONS = {
  any: 'has no leadership preference and can be elected leader',
  preferred: 'is the preferred leader and takes over leadership after being healthy for 10 seconds',
  never: 'is a witness, which votes but transfers leadership if it is elected',
} as const satisfies Record<Leadership, string>;

/** `quorate cluster member set`: sets a voter's leadership preference or a standby's replacement delay. */
export const memberSetCommand: CommandFactory = (run) =>
  defineCommand(
    'set',
    "Set a voter's leadership preference, or the delay before a standby automatically replaces a failed voter. Does not change quorum.",
    [
      'quorate cluster member set quorate-0 --leadership preferred',
      'quorate cluster member set quorate-2 --leadership never      # a witness on a small or remote host',
      'quorate cluster member set quorate-2 --leadership any',
      'quorate cluster member set quorate-3 --replaces-after 10m    # for a standby',
    ],
  )
    .argument('<member>', MEMBER_HELP)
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
          [idOrName],
        ) => {
          if ((leadership === undefined) === (replacesAfter === undefined))
            throw new AppError('INVALID_INPUT', {
              message: 'specify either --leadership (for a voter) or --replaces-after (for a standby)',
            });
          const { client, member } = await connectAndFindMember(session, idOrName);
          const input = validateInput(SetMemberInputSchema, {
            id: member.id,
            leadership,
            replacesAfter: replacesAfter === 'never' ? null : replacesAfter,
          });
          const updated = await client.request(MemberOutputSchema, (api, callOptions) =>
            api.cluster.setMember.mutate(input, callOptions),
          );
          const description =
            leadership === undefined
              ? describeReplacementPolicy(updated.member.replacesAfterMs ?? null)
              : LEADERSHIP_DESCRIPTIONS[updated.member.leadership];
          printResult(session, updated, () => `${member.name} ${description}\n`);
        },
      ),
    );

/** `quorate cluster member set --standby`: turns a voter into a standby. */
export const memberDemoteCommand: CommandFactory = (run) =>
  defineCommand(
    '--standby',
    'Demote a voter to a non-voting standby, and wait until the standby is ready. The quorated process keeps running.',
    [
      'quorate cluster member set --standby quorate-3',
      'quorate cluster member set --standby quorate-3 --yes --no-wait',
    ],
  )
    .argument('<member>', MEMBER_HELP)
    .option('--force', 'demote the voter even if this reduces failure tolerance to an unsafe level')
    .option('--no-wait', 'return as soon as the member is no longer a voter')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(
        async (
          session,
          { force = false, wait, yes }: { force?: boolean; wait: boolean; yes?: boolean },
          [idOrName],
        ) => {
          const { client, members, member } = await connectAndFindMember(session, idOrName);
          const { id, name } = member;
          const permission = memberActions(members, member).demote;
          if (!yes && permission.allowed && (force || !permission.needsForce)) {
            session.terminal[session.isJson ? 'err' : 'out'](formatDemotion(member, previewDemotion(members, member)));
            await confirm(session, {
              expected: name,
              operation: `demoting ${name}`,
              action: 'demote this voter',
              pastParticiple: 'changed',
            });
          } else if (!yes)
            throw new AppError(permission.allowed ? 'MEMBER_REMOVE_UNSAFE' : 'CONFLICT', {
              message: `cannot demote ${name}: ${permission.reason}`,
            });
          const demoted = await client.request(DemoteMemberOutputSchema, (api, callOptions) =>
            api.cluster.demoteMember.mutate({ id, force }, callOptions),
          );
          const hasReturned = async () =>
            (await client.members()).members.some(
              (candidate) => candidate.name === name && candidate.role === 'standby' && candidate.phase === 'ready',
            );
          const shouldWait = wait && isUp(member);
          if (
            shouldWait &&
            !(await pollUntil(session, { read: hasReturned, isAccepted: Boolean, timeoutMs: READY_TIMEOUT_MS }))
          )
            throw new AppError('TIMEOUT', {
              message: `${name} is no longer a voter but has not yet rejoined as a standby`,
              hint: 'The demotion may still complete. Check its progress with "quorate status".',
            });
          printResult(
            session,
            demoted,
            () =>
              `${name} ${shouldWait ? 'is now a standby' : 'is no longer a voter and will rejoin as a standby'}: ${demoted.after.summary}\n`,
          );
        },
      ),
    );

/** `quorate cluster member drain`: puts a replica in maintenance mode. */
export const memberDrainCommand: CommandFactory = (run) =>
  defineCommand(
    'drain',
    'Put a replica in maintenance mode for a limited time. Moves leadership and jobs to other replicas and suppresses warnings about the replica. To migrate the VMs of its host, use "quorate host maintenance --vms-only".',
    [
      'quorate cluster member drain quorate-2 --for 2h --reason "new disk"',
      'quorate cluster member drain quorate-2 --json',
    ],
  )
    .argument('<member>', MEMBER_HELP)
    .option('--for <duration>', 'how long maintenance mode lasts, up to 30d', '1h')
    .option('--reason <text>', 'reason for the maintenance, shown to other users')
    .action(
      run(async (session, options: { for: string; reason?: string }, [idOrName]) => {
        const { client, members, member } = await connectAndFindMember(session, idOrName);
        const input = validateInput(StartMaintenanceInputSchema, {
          id: member.id,
          for: options.for,
          reason: options.reason,
        });
        const updated = await client.request(MemberOutputSchema, (api, callOptions) =>
          api.cluster.beginMaintenance.mutate(input, callOptions),
        );
        // Maintenance mode has started, so a failed check must not fail the command.
        const host = await client
          .request(RebootSafetySchema, (api, callOptions) =>
            api.cluster.rebootSafe.query({ id: member.id }, callOptions),
          )
          .catch(() => null);
        const consequences = [
          ...describeMaintenance(members, member),
          ...describeHostedVms(member.name, host?.vms ?? []),
        ];
        const until = formatTime(updated.member.maintenance?.until ?? session.terminal.now());
        printResult(
          session,
          updated,
          () => `${member.name} is in maintenance mode until ${until}\n${formatConsequences(consequences)}`,
        );
      }),
    );

/** `quorate cluster member drain --end`: takes a replica out of maintenance mode. */
export const memberUncordonCommand: CommandFactory = (run) =>
  defineCommand('--end', 'Take a replica out of maintenance mode.', ['quorate cluster member drain --end quorate-2'])
    .argument('<member>', MEMBER_HELP)
    .action(
      run(async (session, _options, [idOrName]) => {
        const { client, member } = await connectAndFindMember(session, idOrName);
        const updated = await client.request(MemberOutputSchema, (api, callOptions) =>
          api.cluster.endMaintenance.mutate({ id: member.id }, callOptions),
        );
        printResult(session, updated, () => `${member.name} is no longer in maintenance mode\n`);
      }),
    );

/** `quorate cluster member restart`: restarts a replica and waits for its next `replica.started` event. */
export const memberRestartCommand: CommandFactory = (run) =>
  defineCommand(
    'restart',
    'Restart a replica if the cluster can keep quorum without it, and wait until the replica is ready.',
    ['quorate cluster member restart quorate-2', 'quorate cluster member restart quorate-2 --yes --no-wait'],
  )
    .argument('<member>', MEMBER_HELP)
    .option('--force', 'restart even if the cluster loses quorum and rejects writes during the restart')
    .option('--no-wait', 'return as soon as the restart begins')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(
        async (
          session,
          { force = false, wait, yes }: { force?: boolean; wait: boolean; yes?: boolean },
          [idOrName],
        ) => {
          const { client, member } = await connectAndFindMember(session, idOrName);
          const { id, name } = member;
          if (!yes) {
            const safety = await client.request(SafetySchema, (api, callOptions) =>
              api.cluster.rebootSafe.query({ id, daemonOnly: true }, callOptions),
            );
            session.terminal[session.isJson ? 'err' : 'out'](formatSafety(safety));
            if (!force) assertSafe(safety);
            await confirm(session, {
              expected: name,
              operation: `restarting ${name}`,
              action: 'restart this replica',
              pastParticiple: 'restarted',
            });
          }
          const previousStartId = wait ? await getLatestStartEventId(client, member) : null;
          const response = await client.request(SafetySchema, (api, callOptions) =>
            api.cluster.restartMember.mutate({ id, force }, callOptions),
          );
          const hasReturned = async () =>
            (await getLatestStartEventId(client, member)) === previousStartId ? null : true;
          if (
            wait &&
            (await pollUntil(session, { read: hasReturned, isAccepted: Boolean, timeoutMs: READY_TIMEOUT_MS })) === null
          )
            throw new AppError('TIMEOUT', {
              message: `timed out waiting for ${name} to become ready after the restart`,
              hint: 'The replica may still be starting. Check its state with "quorate status".',
            });
          printResult(session, response, () => `${name} ${wait ? 'has restarted and is ready' : 'is restarting'}\n`);
        },
      ),
    );

/** Returns the ID of the member's latest `replica.started` event, or null if there is none. */
const getLatestStartEventId = async (client: QuorateClient, { name }: Member): Promise<string | null> => {
  const { events } = await client.request(ListEventsOutputSchema, (api, callOptions) =>
    api.events.list.query({ limit: 1, subject: name, type: 'replica.started' }, callOptions),
  );
  return events[0]?.id ?? null;
};

type PollOptions<T> = {
  readonly read: () => Promise<T>;
  readonly isAccepted: (response: T) => boolean;
  readonly timeoutMs: number;
};

/**
 * Polls until a result is accepted or the timeout expires, and returns the last result. Retryable errors are ignored
 * until the timeout.
 */
const pollUntil = async <T>({ signal }: Session, { read, isAccepted, timeoutMs }: PollOptions<T>): Promise<T> => {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      const response = await read();
      if (isAccepted(response) || performance.now() >= deadline) return response;
    } catch (thrown) {
      if (!isRetryableQueryError(toAppError(thrown)) || performance.now() >= deadline) throw thrown;
    }
    await sleep(POLL_INTERVAL_MS, undefined, { signal });
  }
};

const assertSafe = ({ isSafe, reasons }: Safety): void => {
  if (!isSafe) throw new AppError('NOT_SAFE', { message: sanitizeLine(reasons.join(' ')), data: { reasons } });
};

const WAIT_OPTION = ['--wait <duration>', 'how long to keep retrying until the check passes', '0s'] as const;

const runSafetyCheck = async (session: Session, wait: string, read: () => Promise<Safety>): Promise<void> => {
  const timeoutMs = parseDurationMs(wait);
  if (timeoutMs === null)
    throw new AppError('INVALID_INPUT', {
      message: `invalid --wait ${JSON.stringify(wait)}: expected a duration such as 5s or 10m`,
    });
  const safety = await pollUntil(session, { read, isAccepted: ({ isSafe }) => isSafe, timeoutMs });
  printResult(session, safety, () => formatSafety(safety));
  assertSafe(safety);
};

/** `quorate cluster check --failover`: checks whether another voter could take over from the leader. */
export const failoverSafeCommand: CommandFactory = (run) =>
  defineCommand(
    '--failover',
    'Check whether another voter could take over without data loss if the leader failed now. Exits with status 0 if failover is safe, or 75 if not.',
    ['quorate cluster check --failover', 'quorate cluster check --failover --wait 5s --json'],
  )
    .option(...WAIT_OPTION)
    .action(
      run(async (session, { wait }: { wait: string }) => {
        const client = await session.connect();
        return runSafetyCheck(session, wait, () =>
          client.request(SafetySchema, (api, callOptions) => api.cluster.failoverSafe.query({}, callOptions)),
        );
      }),
    );

/** `quorate cluster check --reboot`: checks that the reboot of a replica's host keeps the quorum and stops no VM. */
export const rebootSafeCommand: CommandFactory = (run) =>
  defineCommand(
    '--reboot',
    "Check whether a replica's host can be rebooted without losing quorum and without stopping a VM. Exits with status 0 if it is safe, or 75 if not.",
    [
      'quorate cluster check --reboot quorate-2',
      'quorate cluster check --reboot --wait 10m           # check the replica on this host',
    ],
  )
    .argument('[member]', `${MEMBER_HELP} (default: the connected replica)`)
    .option(...WAIT_OPTION)
    .option('--daemon-only', "check a restart of only the daemon, which leaves the host's VMs running")
    .action(
      run(async (session, { wait, daemonOnly }: { wait: string; daemonOnly?: boolean }, [idOrName]) => {
        const { client, member } = await connectAndFindMember(session, idOrName);
        return runSafetyCheck(session, wait, () =>
          client.request(RebootSafetySchema, (api, callOptions) =>
            api.cluster.rebootSafe.query({ id: member.id, daemonOnly }, callOptions),
          ),
        );
      }),
    );
