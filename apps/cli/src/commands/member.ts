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
import { count } from '../view/words';
import { type AddCommand, confirm, findMember, isRetryableQueryError, noun, show, verb } from './command';
import {
  memberDemoteCommand,
  memberDrainCommand,
  memberRestartCommand,
  memberResumeCommand,
  memberSetCommand,
} from './member-duties';
import { watchStatus } from './watch';

const memberActionsCommand: AddCommand = (run) =>
  verb('actions', 'Show which operations are currently allowed on a member, and why the others are not.', [
    'quorate cluster member actions quorate-2',
    `quorate cluster member actions quorate-2 --json | jq '.actions.remove'`,
  ])
    .argument('<member>', 'member ID or name, as shown by "quorate cluster member list"')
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
    .description(
      'Add a newly installed host to this cluster, and wait until the host becomes a voter. The host must be running quorated.',
    )
    .requiredOption('--url <url>', 'API URL of the new host, such as https://host:8080')
    .requiredOption(
      '--credential-file <file>',
      "file that contains an administrator's bearer token for the new host (not for this cluster)",
    )
    .option(
      '--host-ca-fingerprint <sha256:…>',
      'CA fingerprint of the new host, printed by "quorated ca fingerprint" on that host (required for HTTPS)',
    )
    .option('--name <name>', 'name of the new replica (default: its current name)')
    .option('--standby', 'add the host as a standby, which replicates all data but does not vote')
    .option('--check-only', 'run the preflight checks on the new host and on the cluster without changing anything')
    .option(
      '--force',
      'add the host even if it belongs to another multi-replica cluster (its data is moved to the set-aside directory)',
    )
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster member add --url https://10.0.0.12:8080 --credential-file host-secret --host-ca-fingerprint sha256:…
  quorate cluster member add --url https://10.0.0.12:8080 --credential-file host-secret --host-ca-fingerprint sha256:… --check-only

The credential is sent only to the new host, after its CA fingerprint has been verified.
If the join fails, the host keeps running with its previous data.`,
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
    const checked = await client.ask(PullInStateSchema, (api, at) =>
      api.cluster.addReplica.mutate({ ...ask, checkOnly: true }, at),
    );
    say(checksView(checked.checks));
    if (checked.error !== null) throw toError(checked.error);
    if (options.checkOnly)
      return isJson ? terminal.out(session.serialize(checked)) : say(`all checks passed; ${pullInLine(checked)}\n`);
    const word = checked.name ?? url;
    await confirm(session, {
      word,
      doing: `adding ${word}`,
      act: `add ${url} to this cluster and move its existing data to the set-aside directory`,
      done: 'added',
    });
  }
  const asked = await client.ask(PullInStateSchema, (api, at) =>
    api.cluster.addReplica.mutate({ ...ask, checkOnly: false }, at),
  );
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
      throw new AppError('JOIN_TIMEOUT', {
        message: `timed out waiting for the host to become a ${role} (last status: ${line})`,
        hint: 'The join may still complete. Check its progress with "quorate status".',
      });
    await sleep(LOOK_EVERY_MS, undefined, { signal });
    try {
      state = await client.ask(PullInStateSchema, (api, at) =>
        api.cluster.addReplicaStatus.query({ tokenId: asked.tokenId }, at),
      );
      heardAt = performance.now();
    } catch (thrown) {
      const error = toAppError(thrown);
      // While leadership moves, or the replica that was asked is gone for a moment: the join goes on without us.
      if (!isRetryableQueryError(error) || performance.now() - heardAt > SILENCE_MS) throw error;
    }
  }
};

const toError = ({ code, message, hint }: Failure): AppError =>
  isErrorCode(code)
    ? new AppError(code, { message, hint })
    : new AppError('HOST_REFUSED', { message: `${code}: ${message}`, hint });

const readCredential = async (file: string): Promise<string> => {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new AppError('INVALID_INPUT', { message: `cannot read the credential file ${file}`, cause });
  });
  if (text.trim() !== '') return text.trim();
  throw new AppError('INVALID_INPUT', { message: `the credential file ${file} is empty` });
};

const memberListCommand: AddCommand = (run) =>
  verb(
    'list',
    'List the etcd members with their role, state, replication lag, database size, versions and join progress.',
    [
      'quorate cluster member list',
      'quorate cluster member list --watch',
      `quorate cluster member list --json | jq -r '.members[] | select(.isLeader).name'`,
    ],
  )
    .option('--watch', 'keep refreshing the output until interrupted')
    .action(
      run(async (session, options: { watch?: boolean }) => {
        if (options.watch)
          return watchStatus(session, {
            json: listOf,
            text: (status) => membersView(listOf(status), Date.parse(status.observedAt), session.terminal),
          });
        const list = await (await session.connect()).members();
        return show(session, list, () => membersView(list, session.terminal.now(), session.terminal));
      }),
    );

const listOf = ({ members, quorum }: ClusterStatus) => ({ members, quorum });

const memberPromoteCommand: AddCommand = (run) =>
  verb(
    'promote',
    'Promote a standby to a voter, or promote a caught-up learner without waiting for automatic promotion.',
    ['quorate cluster member promote quorate-2', 'quorate cluster member promote 8e9e05c52164694d --yes --json'],
  )
    .argument('<member>', 'member ID or name, as shown by "quorate cluster member list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [wanted = '']) => {
        const client = await session.connect();
        const { members } = await client.members();
        const member = findMember(members, wanted);
        const permission = memberActions(members, member).promote;
        // A voter is no mistake: the replica answers that it has its vote.
        if (!permission.allowed && member.role !== 'voter')
          throw new AppError('MEMBER_NOT_READY', {
            message: `cannot promote ${member.name || member.id} yet: ${permission.reason}`,
          });
        const view = promotionView(member, previewPromotion(members.map(toQuorumMember), member.id));
        if (session.isJson) session.terminal.err(options.yes ? '' : view);
        else session.terminal.out(view);
        const word = member.name || member.id;
        if (!options.yes)
          await confirm(session, { word, doing: `promoting ${word}`, act: 'promote this member', done: 'promoted' });
        const promoted = await client.ask(PromoteMemberOutputSchema, (api, at) =>
          api.cluster.promoteMember.mutate({ id: member.id }, at),
        );
        const what = promoted.wasVoter ? 'is already a voter' : 'is now a voter';
        show(
          session,
          promoted,
          () => `\n${promoted.name} (${promoted.promotedId}) ${what}: ${promoted.after.summary}\n`,
        );
      }),
    );

const memberRebuildCommand: AddCommand = (run) =>
  new Command('rebuild')
    .description(
      'Rebuild a member whose data is inconsistent with the other members. Removes the member, moves its data to the set-aside directory, and rejoins it as a learner.',
    )
    .argument('<member>', 'member ID or name, as shown by "quorate cluster member list"')
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster member rebuild quorate-2
  quorate cluster member rebuild quorate-2 --yes --json

Before you rebuild a member, check its host's disk and memory for hardware errors. Send this command to a different replica than the one being rebuilt.`,
    )
    .action(
      run(async (session, options: { yes?: boolean }, [wanted = '']) => {
        const client = await session.connect();
        const member = findMember((await client.members()).members, wanted);
        const word = member.name || member.id;
        if (!options.yes)
          await confirm(session, {
            word,
            doing: `rebuilding ${word}`,
            act: 'remove this member and rejoin it',
            done: 'changed',
          });
        const rebuilt = await client.ask(RebuildMemberOutputSchema, (api, at) =>
          api.cluster.rebuildMember.mutate({ id: member.id }, at),
        );
        show(
          session,
          rebuilt,
          () =>
            `${oneLine(rebuilt.name)} was removed and is rejoining; follow its progress with "quorate cluster status --watch"\n`,
        );
      }),
    );

type RemoveOptions = { readonly force?: boolean; readonly yes?: boolean };

const memberRemoveCommand: AddCommand = (run) =>
  verb('remove', 'Remove a member from the cluster, after showing the effect on quorum.', [
    'quorate cluster member remove quorate-2',
    'quorate cluster member remove 8e9e05c52164694d --yes',
    'quorate cluster member remove quorate-2 --force --yes',
  ])
    .argument('<member>', 'member ID or name, as shown by "quorate cluster member list"')
    .option('--force', 'remove the member even if this reduces failure tolerance to an unsafe level')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: RemoveOptions, [wanted = '']) => {
        const client = await session.connect();
        const { id } = findMember((await client.members()).members, wanted);
        const preview = await client.ask(RemovalPreviewSchema, (api, at) =>
          api.cluster.previewRemoval.query({ id }, at),
        );
        const view = removalView(preview);
        if (session.isJson) session.terminal.err(options.yes ? '' : view);
        else session.terminal.out(view);
        assertAllowed(preview, options);
        const word = preview.member.name || preview.member.id;
        if (!options.yes)
          await confirm(session, { word, doing: `removing ${word}`, act: 'remove this member', done: 'removed' });
        const input = { id, force: options.force === true };
        const removed = await client.ask(RemoveMemberOutputSchema, (api, at) =>
          api.cluster.removeMember.mutate(input, at),
        );
        const name = preview.member.name || 'unnamed member';
        show(
          session,
          removed,
          () =>
            `\nremoved ${name} (${removed.removedId}): ${removed.after.summary}\n${endedWords(removed.revokedCertificates)}\n`,
        );
      }),
    );

const endedWords = (certificates: number | null): string => {
  if (certificates === 0)
    return 'No certificates were on record for this member, so its certificates remain valid until they expire or you rotate the CA ("quorate ca rotate").';
  return certificates === null
    ? "The member's certificates will be revoked when another replica detects the removal."
    : `Revoked ${count(certificates, 'certificate')}.`;
};

/** Says no before asking, when the replica would say no afterwards. */
const assertAllowed = ({ verdict, consequences, member }: RemovalPreview, { force }: RemoveOptions): void => {
  const why = consequences[0] ?? '';
  if (verdict === 'refused')
    throw new AppError('MEMBER_REMOVE_REFUSED', {
      message: `${member.name} cannot be removed: ${why}`,
      data: { id: member.id },
    });
  if (verdict === 'unsafe' && force !== true)
    throw new AppError('MEMBER_REMOVE_UNSAFE', {
      message: `removing ${member.name} is not safe: ${why}`,
      data: { id: member.id },
    });
};

/** `quorate cluster member …`. */
export const memberCommand = noun('member', 'Manage the etcd members of the cluster.', [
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
