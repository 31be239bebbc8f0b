import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ClusterStatus,
  PromoteMemberOutputSchema,
  RebuildMemberOutputSchema,
  type RemovalPreview,
  RemovalPreviewSchema,
  RemoveMemberOutputSchema,
} from '@quorate/core/api/cluster';
import { type Failure, type PullInState, PullInStateSchema } from '@quorate/core/api/push-join';
import { memberActions } from '@quorate/core/cluster/member-actions';
import { previewPromotion } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { Command } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { actionsView } from '../view/member-actions';
import { membersView } from '../view/members';
import { checksView, pullInLine } from '../view/pull-in';
import { promotionView, removalView } from '../view/quorum-change';
import { oneLine } from '../view/table';
import { type AddCommand, confirm, findMember, mayPass, noun, show, verb } from './command';
import { memberDemoteCommand, memberDrainCommand, memberRestartCommand, memberResumeCommand, memberSetCommand } from './member-duties';
import { watchStatus } from './watch';

const memberActionsCommand: AddCommand = (run) =>
  verb('actions', 'Show what may be done with a member now, and why not what may not. Changes nothing.', [
    'quorate cluster member actions quorate-2',
    `quorate cluster member actions quorate-2 --json | jq '.actions.remove'`,
  ])
    .argument('<member>', 'id or name, as "quorate cluster member list" shows them')
    .action(
      run(async (session, _options, [wanted = '']) => {
        const { members } = await (await session.connect()).members();
        const member = findMember(members, wanted);
        const actions = memberActions(members, member);
        show(session, { id: member.id, name: member.name, actions }, () => actionsView(member, actions));
      }),
    );

type AddOptions = {
  readonly url: string;
  readonly credentialFile: string;
  readonly hostCaFingerprint?: string;
  readonly name?: string;
  readonly standby?: boolean;
  readonly checkOnly?: boolean;
  readonly force?: boolean;
  readonly yes?: boolean;
};

const LOOK_EVERY_MS = 500;
/** As long as the replica that pushes follows the host. */
const FOLLOW_MS = 30 * 60_000;
/** No replica may be silent for longer. */
const SILENCE_MS = 60_000;

const memberAddCommand: AddCommand = (run) =>
  new Command('add')
    .description('Pull a fresh host, on which quorated runs, into this cluster, and follow it until it is a voter.')
    .requiredOption('--url <url>', 'public listener of that host, https://host:8080')
    .requiredOption('--credential-file <file>', "file with an administrator's bearer secret of that host, not of this cluster")
    .option('--host-ca-fingerprint <sha256:…>', 'fingerprint of the CA of that host ("quorated ca fingerprint" prints it there); needed for https')
    .option('--name <name>', 'its name in this cluster (default: its own)')
    .option('--standby', 'it gets all data and no vote')
    .option('--check-only', 'run the checks of both sides and change nothing')
    .option('--force', 'set its data aside although it belongs to a cluster of several members')
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster member add --url https://10.0.0.12:8080 --credential-file host-secret --host-ca-fingerprint sha256:…
  quorate cluster member add --url https://10.0.0.12:8080 --credential-file host-secret --host-ca-fingerprint sha256:… --check-only

The credential is sent to that host alone, after its CA was compared with the fingerprint. A host that cannot join goes on as it was.`,
    )
    .action(run((session, options: AddOptions) => addMember(session, options)));

const addMember = async (session: Session, options: AddOptions): Promise<void> => {
  const { terminal, isJson } = session;
  const say = (text: string) => (isJson ? undefined : terminal.out(text));
  const client = await session.connect();
  const { url, hostCaFingerprint, name } = options;
  const ask = {
    url,
    credential: await readCredential(options.credentialFile),
    force: options.force === true,
    ...(options.standby ? { standby: true } : {}),
    ...(hostCaFingerprint === undefined ? {} : { hostCaFingerprint }),
    ...(name === undefined ? {} : { name }),
  };
  if (options.checkOnly || !options.yes) {
    const checked = await client.ask(PullInStateSchema, (api, at) => api.cluster.addReplica.mutate({ ...ask, checkOnly: true }, at));
    say(checksView(checked.checks));
    if (checked.error !== null) throw toError(checked.error);
    if (options.checkOnly) return isJson ? terminal.out(session.serialize(checked)) : say(`all checks passed; ${pullInLine(checked)}\n`);
    const word = checked.name ?? url;
    await confirm(session, { word, doing: `adding ${word}`, act: `add ${url} to this cluster; what it holds is set aside`, done: 'added' });
  }
  const asked = await client.ask(PullInStateSchema, (api, at) => api.cluster.addReplica.mutate({ ...ask, checkOnly: false }, at));
  const end = await follow(session, { client, asked, role: options.standby ? 'standby' : 'voter' });
  if (isJson) terminal.out(session.serialize(end));
};

/** Prints each change until the host is a voter. Throws what the join failed with. */
const follow = async (
  session: Session,
  { client, asked, role }: { client: QuorateClient; asked: PullInState; role: 'voter' | 'standby' },
): Promise<PullInState> => {
  const { terminal, isJson, signal } = session;
  const deadline = performance.now() + FOLLOW_MS;
  let heardAt = performance.now();
  let shown = '';
  for (let state = asked; ; ) {
    const line = pullInLine(state, role);
    if (line !== shown && !isJson) terminal.out(`${line}\n`);
    shown = line;
    if (state.phase === 'promoted') return state;
    if (state.error !== null) throw toError(state.error);
    if (performance.now() > deadline)
      throw new AppError('JOIN_TIMEOUT', { message: `${line}, and is not a ${role} yet`, hint: 'It may still become one: "quorate cluster status".' });
    await sleep(LOOK_EVERY_MS, undefined, { signal });
    try {
      state = await client.ask(PullInStateSchema, (api, at) => api.cluster.addReplicaStatus.query({ tokenId: asked.tokenId }, at));
      heardAt = performance.now();
    } catch (thrown) {
      const error = toAppError(thrown);
      // While leadership moves, or the replica that was asked is gone for a moment: the join goes on without us.
      if (!mayPass(error) || performance.now() - heardAt > SILENCE_MS) throw error;
    }
  }
};

const toError = ({ code, message, hint }: Failure): AppError =>
  isErrorCode(code) ? new AppError(code, { message, hint }) : new AppError('HOST_REFUSED', { message: `${code}: ${message}`, hint });

const readCredential = async (file: string): Promise<string> => {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read the credential file ${file}`, cause });
  });
  if (text.trim() !== '') return text.trim();
  throw new AppError('INVALID_INPUT', { message: `the credential file ${file} is empty` });
};

const memberListCommand: AddCommand = (run) =>
  verb('list', 'List the members: id, name, role, leader, phase, lag, database size, versions, last contact; joining ones with percent and time left.', [
    'quorate cluster member list',
    'quorate cluster member list --watch',
    `quorate cluster member list --json | jq -r '.members[] | select(.isLeader).name'`,
  ])
    .option('--watch', 'go on showing them until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        if (options.watch)
          return watchStatus(session, { json: listOf, text: (status) => membersView(listOf(status), Date.parse(status.observedAt), session.terminal) });
        const list = await (await session.connect()).members();
        return show(session, list, () => membersView(list, session.terminal.now(), session.terminal));
      }),
    );

const listOf = ({ members, quorum }: ClusterStatus) => ({ members, quorum });

const memberPromoteCommand: AddCommand = (run) =>
  verb('promote', 'Give a standby a vote, or a learner now instead of at the next round, if it is ready. Asks for its name first.', [
    'quorate cluster member promote quorate-2         shows what the vote changes, asks for the name',
    'quorate cluster member promote 8e9e05c52164694d --yes --json',
  ])
    .argument('<member>', 'id or name, as "quorate cluster member list" shows them')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [wanted = '']) => {
        const client = await session.connect();
        const { members } = await client.members();
        const member = findMember(members, wanted);
        const permission = memberActions(members, member).promote;
        // A voter is no mistake: the replica answers that it has its vote.
        if (!permission.allowed && member.role !== 'voter')
          throw new AppError('MEMBER_NOT_READY', { message: `${member.name || member.id} cannot be a voter yet: ${permission.reason}` });
        const view = promotionView(member, previewPromotion(members.map(toQuorumMember), member.id));
        if (session.isJson) session.terminal.err(options.yes ? '' : view);
        else session.terminal.out(view);
        const word = member.name || member.id;
        if (!options.yes) await confirm(session, { word, doing: `promoting ${word}`, act: 'promote it', done: 'promoted' });
        const promoted = await client.ask(PromoteMemberOutputSchema, (api, at) => api.cluster.promoteMember.mutate({ id: member.id }, at));
        const what = promoted.wasVoter ? 'has its vote already' : 'is a voter';
        show(session, promoted, () => `\n${promoted.name} (${promoted.promotedId}) ${what}: ${promoted.after.words}\n`);
      }),
    );

const memberRebuildCommand: AddCommand = (run) =>
  new Command('rebuild')
    .description(
      'Remove a member that a majority found to hold other data, and have it join again as a learner. Its data are set aside. Asks for its name first.',
    )
    .argument('<member>', 'id or name, as "quorate cluster member list" shows them')
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster member rebuild quorate-2
  quorate cluster member rebuild quorate-2 --yes --json

Look at the disk and the memory of its host first. It cannot be asked of that replica itself.`,
    )
    .action(
      run(async (session, options: { yes?: boolean }, [wanted = '']) => {
        const client = await session.connect();
        const member = findMember((await client.members()).members, wanted);
        const word = member.name || member.id;
        if (!options.yes) await confirm(session, { word, doing: `rebuilding ${word}`, act: 'remove it and have it join again', done: 'changed' });
        const rebuilt = await client.ask(RebuildMemberOutputSchema, (api, at) => api.cluster.rebuildMember.mutate({ id: member.id }, at));
        show(session, rebuilt, () => `${oneLine(rebuilt.name)} was removed and joins again: follow it with "quorate cluster status --watch"\n`);
      }),
    );

type RemoveOptions = { readonly force?: boolean; readonly yes?: boolean };

const memberRemoveCommand: AddCommand = (run) =>
  verb('remove', 'Remove a member, after showing what will be left. Asks for its name first.', [
    'quorate cluster member remove quorate-2          shows what will be left, asks for the name',
    'quorate cluster member remove 8e9e05c52164694d --yes',
    'quorate cluster member remove quorate-2 --force --yes',
  ])
    .argument('<member>', 'id or name, as "quorate cluster member list" shows them')
    .option('--force', 'remove it although the cluster then survives fewer failures than is safe')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: RemoveOptions, [wanted = '']) => {
        const client = await session.connect();
        const { id } = findMember((await client.members()).members, wanted);
        const preview = await client.ask(RemovalPreviewSchema, (api, at) => api.cluster.previewRemoval.query({ id }, at));
        const view = removalView(preview);
        if (session.isJson) session.terminal.err(options.yes ? '' : view);
        else session.terminal.out(view);
        assertAllowed(preview, options);
        const word = preview.member.name || preview.member.id;
        if (!options.yes) await confirm(session, { word, doing: `removing ${word}`, act: 'remove it', done: 'removed' });
        const input = { id, force: options.force === true };
        const removed = await client.ask(RemoveMemberOutputSchema, (api, at) => api.cluster.removeMember.mutate(input, at));
        const name = preview.member.name || 'unnamed member';
        show(session, removed, () => `\nremoved ${name} (${removed.removedId}): ${removed.after.words}\n${endedWords(removed.endedCertificates)}\n`);
      }),
    );

const endedWords = (certificates: number | null): string => {
  if (certificates === 0) return 'None of its certificates was known: they hold until their dates are over, or the CA is replaced ("quorate ca rotate").';
  return certificates === null ? 'Its certificates end as soon as another replica has seen it go.' : `${certificates} certificates ended with it.`;
};

/** Says no before asking, when the replica would say no afterwards. */
const assertAllowed = ({ verdict, consequences, member }: RemovalPreview, { force }: RemoveOptions): void => {
  const why = consequences[0] ?? '';
  if (verdict === 'refused') throw new AppError('MEMBER_REMOVE_REFUSED', { message: `${member.name} cannot be removed: ${why}`, data: { id: member.id } });
  if (verdict === 'unsafe' && force !== true)
    throw new AppError('MEMBER_REMOVE_UNSAFE', { message: `removing ${member.name} is not safe: ${why}`, data: { id: member.id } });
};

/** `quorate cluster member …`. */
export const memberCommand = noun('member', 'The members of the cluster.', [
  memberListCommand,
  memberAddCommand,
  memberActionsCommand,
  memberSetCommand,
  memberDrainCommand,
  memberResumeCommand,
  memberRestartCommand,
  memberPromoteCommand,
  memberDemoteCommand,
  memberRemoveCommand,
  memberRebuildCommand,
]);
