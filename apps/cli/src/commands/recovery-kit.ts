// Implements `quorate cluster recovery-kit`, which exports the cluster CA and the cluster key in a passphrase-protected file
// for disaster recovery.

import {
  type CreateRecoveryKitOutput,
  CreateRecoveryKitOutputSchema,
  type RecoveryKitState,
  RecoveryKitStateSchema,
} from '@quorate/core/api/recovery-kit';
import type { KitProblem } from '@quorate/core/cluster-restore/recovery/kit';
import { AppError } from '@quorate/core/errors/app-error';
import { assertNever } from '@quorate/core/errors/assert-never';
import { formatTime } from '@quorate/core/text/format';
import { deliverSecret, secretFile } from '@quorate/kit/terminal/secret-output';
import { readUserText } from '@quorate/kit/user-file';
import type { QuorateClient } from '../client';
import { chooseDestination } from '../context/connection';
import { signInTo } from '../context/sign-in';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { defineCommand, printResult, promptForSecret, readSecretLines } from './command';
import { type CredentialOptions, readCredentials, withCredentialOptions } from './credential-options';
import { defineShowCommand } from './declared-commands';

type CreateOptions = CredentialOptions & {
  readonly to: string;
  readonly passphraseFile?: string;
  readonly passphraseStdin?: boolean;
};
type KitRequest = { readonly passphrase: string; readonly password?: string };

const recoveryKitCreateCommand: CommandFactory = (run) =>
  withCredentialOptions(
    defineCommand(
      'create',
      'Create a recovery kit and write it to a new file. Requires the admin role and your password, unless you run it as root on a replica.',
    )
      .requiredOption('--to <file>', 'output file, created with mode 0600 (must not exist)')
      .option(
        '--passphrase-file <file>',
        'read the recovery kit passphrase from the first line of this file (default: prompt for it)',
      )
      .option(
        '--passphrase-stdin',
        'read the passphrase from standard input (from the second line if --password-stdin is also used)',
      ),
  )
    .addHelpText(
      'after',
      `
The recovery kit contains the private key of the cluster CA and the cluster key. Anyone with the kit and its passphrase has
full access to the cluster. Store the kit and the passphrase separately, and do not keep either on a replica. Create a new kit after each CA or cluster key rotation.
To test a kit, run "quorated recovery-kit open FILE".

Examples:
  quorate cluster recovery-kit create --to kit.age --user ada          # from any computer
  sudo quorate cluster recovery-kit create --to /media/usb/kit.age     # on a replica, through the admin socket`,
    )
    .action(
      run(async (session, options: CreateOptions) => {
        const { to: outputFile } = options;
        const { kit } = await saveKit(session, options);
        const summary = {
          file: outputFile,
          clusterId: kit.clusterId,
          caFingerprint: kit.caFingerprint,
          createdAt: kit.createdAt,
        };
        printResult(session, summary, () => describeSavedKit(outputFile));
      }),
    );

const saveKit = (session: Session, options: CreateOptions): Promise<CreateRecoveryKitOutput> =>
  deliverSecret(secretFile(options.to, 'reject'), {
    create: () => createKit(session, options),
    format: (created) => created.kit.text,
    recover: () =>
      'The cluster recorded a new recovery kit, but the kit was not saved. Run "quorate cluster recovery-kit create" with a different path for --to.',
  });

const describeSavedKit = (file: string): string =>
  `Wrote ${file}.\nTo test the kit, run this on a host with quorated: quorated recovery-kit open ${file}\n`;

/**
 * Offers to create a recovery kit before a new object store is used, unless a kit has the cluster's current keys.
 *
 * @throws AppError `RECOVERY_KIT_REQUIRED` if the user declines or cannot be asked.
 */
export const requireRecoveryKit = async (session: Session, client: QuorateClient): Promise<void> => {
  const { terminal, signal } = session;
  const { problem } = await client.request(RecoveryKitStateSchema, (api, callOptions) =>
    api.recoveryKit.state.query(undefined, callOptions),
  );
  if (problem === null) return;
  const reason = `${problem === 'never' ? 'no recovery kit has been saved' : 'the recovery kit is out of date'}. If all replicas are lost, the backups in the object store can be restored only with the kit`;
  const question = `The object store needs a kit, and ${reason}.\nFile for a new recovery kit (leave empty to cancel): `;
  const to = terminal.isInteractive ? (await terminal.prompt(question, signal)).trim() : '';
  if (to === '')
    throw new AppError('RECOVERY_KIT_REQUIRED', { message: `the policy was not changed, because ${reason}` });
  await saveKit(session, { to });
  terminal.err(`${describeSavedKit(to)}Store the kit and its passphrase separately, outside the cluster.\n`);
};

/**
 * Requests a recovery kit, either as root through the admin socket or in a temporary password session. API tokens are
 * not allowed to create a kit.
 */
const createKit = async (session: Session, options: CreateOptions): Promise<CreateRecoveryKitOutput> => {
  const requestKit = (client: QuorateClient, request: KitRequest) =>
    client.request(CreateRecoveryKitOutputSchema, (api, callOptions) =>
      api.recoveryKit.create.mutate(request, callOptions),
    );
  const { targets } = await chooseDestination({ ...session, contexts: await session.contexts.read() }, session.options);
  if (targets.some(({ kind }) => kind === 'socket')) {
    const [stdinLine] = options.passphraseStdin ? await readSecretLines(session, ['passphrase']) : [];
    return requestKit(await session.connect(), { passphrase: await readPassphrase(session, options, stdinLine) });
  }
  const { credentials, lines } = await readCredentials(
    session,
    options,
    options.passwordStdin && options.passphraseStdin ? ['passphrase'] : [],
  );
  const [stdinLine] =
    options.passphraseStdin && !options.passwordStdin ? await readSecretLines(session, ['passphrase']) : lines;
  const passphrase = await readPassphrase(session, options, stdinLine);
  return signInTo(session, credentials, ({ client, password }) => requestKit(client, { passphrase, password }));
};

const readPassphrase = async (
  session: Session,
  { passphraseFile }: CreateOptions,
  stdinLine: string | undefined,
): Promise<string> => {
  if (stdinLine !== undefined) return stdinLine;
  if (passphraseFile !== undefined) {
    const source = `the passphrase file ${passphraseFile}`;
    const [line] = (await readUserText(passphraseFile, { source })).split('\n');
    if (line) return line;
    throw new AppError('INVALID_INPUT', { message: `the first line of ${source} is empty` });
  }
  const hint = 'Use --passphrase-file or --passphrase-stdin.';
  const first = await promptForSecret(session, 'Passphrase for the new recovery kit: ', hint);
  if ((await promptForSecret(session, 'Retype passphrase: ', hint)) === first) return first;
  throw new AppError('INVALID_INPUT', { message: 'the passphrases do not match, so no recovery kit was created' });
};

const recoveryKitShowCommand = defineShowCommand({
  description: 'Show when the latest recovery kit was created, and whether it matches the current CA and cluster key.',
  examples: [
    'quorate cluster recovery-kit show',
    `quorate cluster recovery-kit show --json | jq -e '.problem == null'`,
  ],
  output: RecoveryKitStateSchema,
  call: (api, _input, callOptions) => api.recoveryKit.state.query(undefined, callOptions),
  format: (state) => formatRecoveryKit(state),
});

const formatRecoveryKit = ({ last, problem }: RecoveryKitState): string => {
  const verdict =
    problem === null ? 'The recovery kit matches the current CA and cluster key.' : describeProblem(problem);
  if (last === null) return `${verdict}\n`;
  return `created      ${formatTime(last.createdAt)} by ${last.createdBy}\ncluster CA   ${last.caFingerprint}\ncluster key  ${last.clusterKeyId}\n\n${verdict}\n`;
};

const describeProblem = (problem: KitProblem): string => {
  switch (problem) {
    case 'never':
      return 'No recovery kit has been created. Create one with "quorate cluster recovery-kit create --to FILE".';
    case 'older-ca':
      return 'The cluster CA has changed since this kit was created. Create a new kit with "quorate cluster recovery-kit create --to FILE".';
    case 'older-key':
      return 'The cluster key has changed since this kit was created. Create a new kit with "quorate cluster recovery-kit create --to FILE".';
    case 'older-storage':
      return 'Replicated storage got its key after this kit was created. Create a new kit with "quorate cluster recovery-kit create --to FILE".';
    default:
      return assertNever(problem);
  }
};

export const recoveryKitCommand: CommandFactory = (run) =>
  defineCommand(
    'recovery-kit',
    'Manage the recovery kit, an encrypted copy of the cluster CA and cluster key. You need the kit to restore a backup after losing all replicas.',
  )
    .addCommand(recoveryKitCreateCommand(run))
    .addCommand(recoveryKitShowCommand(run));
