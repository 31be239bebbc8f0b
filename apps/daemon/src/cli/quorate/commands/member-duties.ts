/** What members are to do: lead or not, rest, restart; and whether the cluster can do without one. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BeginMaintenanceInputSchema, DemotedSchema, MemberOutputSchema, type Safety, SafetySchema, SetMemberInputSchema } from '@quorate/core/api/duties';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { describeMaintenance } from '@quorate/core/cluster/duties';
import { isUp, LEADERSHIPS, type Leadership, type Member } from '@quorate/core/cluster/member';
import { memberActions } from '@quorate/core/cluster/member-actions';
import { describeReplacing, previewDemotion } from '@quorate/core/cluster/standby';
import { parseDurationMs } from '@quorate/core/config/duration';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { consequences, demotionView, safetyView } from '../view/quorum-change';
import { oneLine } from '../view/table';
import { type AddCommand, checkInput, confirm, findMember, mayPass, show, verb } from './command';

const MEMBER = 'id or name, as "quorate cluster member list" shows them';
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
  any: 'leads when it is elected',
  preferred: 'is the preferred leader: it leads whenever it has been well for ten seconds',
  never: 'is a witness: it votes, and hands leadership on when it is elected',
} as const satisfies Record<Leadership, string>;

export const memberSetCommand: AddCommand = (run) =>
  verb('set', 'Say whether a voter is to lead, or when a standby takes the place of a voter. Votes and tolerance stay as they are.', [
    'quorate cluster member set quorate-0 --leadership preferred',
    'quorate cluster member set quorate-2 --leadership never      a witness, in a small or far place',
    'quorate cluster member set quorate-2 --leadership any',
    'quorate cluster member set quorate-3 --replaces-after 10m    of a standby',
  ])
    .argument('<member>', MEMBER)
    .addOption(new Option('--leadership <preference>', 'when a voter leads').choices(LEADERSHIPS))
    .option('--replaces-after <duration>', 'a standby takes the place of a voter that has been away for so long; "never": of none')
    .action(
      run(async (session, { leadership, replacesAfter }: { leadership?: Leadership; replacesAfter?: string }, [wanted]) => {
        if ((leadership === undefined) === (replacesAfter === undefined))
          throw new AppError('INVALID_INPUT', { message: 'give either --leadership, for a voter, or --replaces-after, for a standby' });
        const { client, member } = await connectTo(session, wanted);
        const input = checkInput(SetMemberInputSchema, { id: member.id, leadership, replacesAfter: replacesAfter === 'never' ? null : replacesAfter });
        const set = await client.ask(MemberOutputSchema, (api, at) => api.cluster.setMember.mutate(input, at));
        const words = leadership === undefined ? describeReplacing(set.member.replacesAfterMs ?? null) : LEADERSHIP_WORDS[set.member.leadership];
        show(session, set, () => `${member.name} ${words}\n`);
      }),
    );

export const memberDemoteCommand: AddCommand = (run) =>
  verb('demote', 'Take the vote of a voter, and wait until it is back as a standby. Its daemon goes on running. Asks for its name first.', [
    'quorate cluster member demote quorate-3         shows what will be left, asks for the name',
    'quorate cluster member demote quorate-3 --yes --no-wait',
  ])
    .argument('<member>', MEMBER)
    .option('--force', 'take it although the cluster then survives fewer failures than is safe')
    .option('--no-wait', 'return when it has no vote any more')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { force = false, wait, yes }: { force?: boolean; wait: boolean; yes?: boolean }, [wanted]) => {
        const { client, members, member } = await connectTo(session, wanted);
        const { id, name } = member;
        const permission = memberActions(members, member).demote;
        if (!yes && permission.allowed && (force || !permission.needsForce)) {
          session.terminal[session.isJson ? 'err' : 'out'](demotionView(member, previewDemotion(members, member)));
          await confirm(session, { word: name, doing: `demoting ${name}`, act: 'take its vote', done: 'changed' });
        } else if (!yes)
          throw new AppError(permission.allowed ? 'MEMBER_REMOVE_UNSAFE' : 'CONFLICT', { message: `${name} is not demoted: ${permission.reason}` });
        const demoted = await client.ask(DemotedSchema, (api, at) => api.cluster.demoteMember.mutate({ id, force }, at));
        const isBack = async () => (await client.members()).members.some((one) => one.name === name && one.role === 'standby' && one.phase === 'ready');
        const waits = wait && isUp(member);
        if (waits && !(await keepAsking(session, { ask: isBack, isGood: Boolean, forMs: BACK_WITHIN_MS })))
          throw new AppError('TIMEOUT', { message: `${name} has no vote, and is no standby yet`, hint: 'It may still become one: "quorate cluster status".' });
        show(session, demoted, () => `${name} ${waits ? 'is a standby' : 'has no vote, and comes back as a standby'}: ${demoted.after.words}\n`);
      }),
    );

export const memberDrainCommand: AddCommand = (run) =>
  verb('drain', 'Put a replica under maintenance: it hands over leadership and jobs, and raises no warnings. That ends by itself.', [
    'quorate cluster member drain quorate-2 --for 2h --reason "new disk"',
    'quorate cluster member drain quorate-2 --json',
  ])
    .argument('<member>', MEMBER)
    .option('--for <duration>', 'after how long it ends by itself, 30d at most', '1h')
    .option('--reason <text>', 'for whoever finds the mark')
    .action(
      run(async (session, options: { for: string; reason?: string }, [wanted]) => {
        const { client, members, member } = await connectTo(session, wanted);
        const input = checkInput(BeginMaintenanceInputSchema, { id: member.id, for: options.for, reason: options.reason });
        const marked = await client.ask(MemberOutputSchema, (api, at) => api.cluster.beginMaintenance.mutate(input, at));
        const until = marked.member.maintenance?.until ?? 'now';
        show(session, marked, () => `${member.name} is under maintenance until ${until}\n${consequences(describeMaintenance(members, member))}`);
      }),
    );

export const memberResumeCommand: AddCommand = (run) =>
  verb('uncordon', 'End the maintenance of a replica before its time.', ['quorate cluster member resume quorate-2'])
    .argument('<member>', MEMBER)
    .action(
      run(async (session, _options, [wanted]) => {
        const { client, member } = await connectTo(session, wanted);
        const ended = await client.ask(MemberOutputSchema, (api, at) => api.cluster.endMaintenance.mutate({ id: member.id }, at));
        show(session, ended, () => `${member.name} is not under maintenance\n`);
      }),
    );

export const memberRestartCommand: AddCommand = (run) =>
  verb('restart', 'Restart a replica, if the others can do without it, and wait until it serves again. Asks for its name first.', [
    'quorate cluster member restart quorate-2',
    'quorate cluster member restart quorate-2 --yes --no-wait',
  ])
    .argument('<member>', MEMBER)
    .option('--force', 'restart it although nothing can be written meanwhile')
    .option('--no-wait', 'return when it is about to stop')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { force = false, wait, yes }: { force?: boolean; wait: boolean; yes?: boolean }, [wanted]) => {
        const { client, member } = await connectTo(session, wanted);
        const { id, name } = member;
        if (!yes) {
          const safety = await client.ask(SafetySchema, (api, at) => api.cluster.rebootSafe.query({ id }, at));
          session.terminal[session.isJson ? 'err' : 'out'](safetyView(safety));
          if (!force) requireSafe(safety);
          await confirm(session, { word: name, doing: `restarting ${name}`, act: 'restart it', done: 'restarted' });
        }
        const before = wait ? await newestStart(client, member) : null;
        const asked = await client.ask(SafetySchema, (api, at) => api.cluster.restartMember.mutate({ id, force }, at));
        const isBack = async () => ((await newestStart(client, member)) === before ? null : true);
        if (wait && (await keepAsking(session, { ask: isBack, isGood: Boolean, forMs: BACK_WITHIN_MS })) === null)
          throw new AppError('TIMEOUT', {
            message: `${name} does not serve again yet`,
            hint: 'It may still: "quorate cluster status" says what it waits for.',
          });
        show(session, asked, () => `${name} ${wait ? 'was restarted, and serves' : 'restarts'}\n`);
      }),
    );

/** Id of the event that told of it. */
const newestStart = async (client: QuorateClient, { name }: Member): Promise<string | null> => {
  const { events } = await client.ask(ListEventsOutputSchema, (api, at) => api.events.list.query({ limit: 1, subject: name, type: 'replica.started' }, at));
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
      if (!mayPass(toAppError(thrown)) || performance.now() >= deadline) throw thrown;
    }
    await sleep(LOOK_EVERY_MS, undefined, { signal });
  }
};

const requireSafe = ({ isSafe, reasons }: Safety): void => {
  if (!isSafe) throw new AppError('NOT_SAFE', { message: oneLine(reasons.join(' ')), data: { reasons } });
};

const WAIT = ['--wait <duration>', 'go on asking for so long until it is safe', '0s'] as const;

const tellSafety = async (session: Session, wait: string, ask: () => Promise<Safety>): Promise<void> => {
  const forMs = parseDurationMs(wait);
  if (forMs === null)
    throw new AppError('INVALID_INPUT', { message: `--wait ${JSON.stringify(wait)} is no duration: a whole number and a unit, as 5s or 10m` });
  const safety = await keepAsking(session, { ask, isGood: ({ isSafe }) => isSafe, forMs });
  show(session, safety, () => safetyView(safety));
  requireSafe(safety);
};

export const failoverSafeCommand: AddCommand = (run) =>
  verb('failover-safe', 'Ask whether another voter would take over, with every write, if the leader went now. Exit status 0: yes; 75: no. Changes nothing.', [
    'quorate cluster failover-safe',
    'quorate cluster failover-safe --wait 5s --json',
  ])
    .option(...WAIT)
    .action(
      run(async (session, { wait }: { wait: string }) => {
        const client = await session.connect();
        return tellSafety(session, wait, () => client.ask(SafetySchema, (api, at) => api.cluster.failoverSafe.query({}, at)));
      }),
    );

export const rebootSafeCommand: AddCommand = (run) =>
  verb('reboot-safe', 'Ask whether the cluster would go on if a replica went now. Exit status 0: yes; 75: no. Changes nothing.', [
    'quorate cluster reboot-safe quorate-2',
    'quorate cluster reboot-safe --wait 10m           on a host, about itself',
  ])
    .argument('[member]', `${MEMBER}; without it the replica that is asked`)
    .option(...WAIT)
    .action(
      run(async (session, { wait }: { wait: string }, [wanted]) => {
        const { client, member } = await connectTo(session, wanted);
        return tellSafety(session, wait, () => client.ask(SafetySchema, (api, at) => api.cluster.rebootSafe.query({ id: member.id }, at)));
      }),
    );
