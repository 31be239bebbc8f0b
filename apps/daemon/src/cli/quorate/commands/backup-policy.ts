import {
  type BackupPolicy,
  BackupPolicyOutputSchema,
  BackupPolicyPreviewSchema,
  type PreviewBackupPolicyInputSchema,
  SetBackupPolicyInputSchema,
} from '@quorate/core/api/backup-policy';
import type { BackupRulesText } from '@quorate/core/backup/rules-text';
import { AppError } from '@quorate/core/errors/app-error';
import type { z } from 'zod';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { backupPolicyView, policyPreviewView } from '../view/backup-policy';
import { type AddCommand, askSecret, checkInput, confirm, readSecretLines, show, verb, wholeNumber } from './command';

type Preview = z.input<typeof PreviewBackupPolicyInputSchema>;

const previewOf = (client: QuorateClient, input: Preview) => client.ask(BackupPolicyPreviewSchema, (api, at) => api.backups.policy.preview.query(input, at));

/** Shows what would be deleted, and asks; asks nothing when no snapshot goes. Throws CONFIRMATION_REQUIRED. */
const confirmPolicy = async (session: Session, client: QuorateClient, input: Preview): Promise<void> => {
  const preview = await previewOf(client, input);
  if (preview.removed.length === 0) return;
  session.terminal.err(policyPreviewView(preview, session.terminal.now()));
  await confirm(session, { word: 'delete', doing: 'deleting these snapshots', act: 'change the policy and delete these snapshots', done: 'changed' });
};

const backupPolicyResetCommand: AddCommand = (run) =>
  verb('reset', 'Go back to what the configuration file of each replica says. Asks when that deletes snapshots. Needs the role admin.', [
    'quorate backup policy reset',
  ])
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }) => {
        const client = await session.connect();
        if (yes !== true) await confirmPolicy(session, client, { files: true });
        const answer = await client.ask(BackupPolicyOutputSchema, (api, at) => api.backups.policy.reset.mutate({}, at));
        show(session, answer, () => backupPolicyView(answer.policy, session.terminal.now()));
      }),
    );

/** An option for each rule, named as in the configuration. */
const RULES = {
  enabled: ['<yes|no>', 'take snapshots periodically'],
  interval: ['<duration>', 'time between snapshots: 6h'],
  retention: ['<n>', 'how many of the newest to keep'],
  keep_hourly: ['<n>', 'beside them the newest of each of so many hours'],
  keep_daily: ['<n>', 'the same for days'],
  keep_weekly: ['<n>', 'the same for weeks'],
  keep_monthly: ['<n>', 'the same for months'],
  per_replica: ['<yes|no>', 'each replica takes its own, not one for the cluster'],
  copies: ['<yes|no>', 'replicas pull what others have taken'],
  target_age: ['<duration>', 'the newest verified one should never be older'],
  compression: ['<mode>', 'none or gzip'],
  encryption: ['<mode>', 'none or cluster-key'],
  rate_limit: ['<n>', 'bytes a second at most; 0: no limit'],
} as const satisfies Record<keyof BackupRulesText, readonly [string, string]>;

/** The object store, named as in `workers.backup.s3`; its secret is never an option, because everybody on the host could read it. */
const S3 = {
  endpoint: ['<url>', 'object store for copies: https://…'],
  bucket: ['<name>', 'its bucket'],
  region: ['<name>', 'region that requests are signed for'],
  prefix: ['<prefix/>', 'put before every name'],
  access_key_id: ['<id>', 'who Quorate is there; its secret is asked for, or read with --s3-secret-stdin'],
  path_style: ['<yes|no>', 'bucket in the path of the URL'],
  continuous: ['<yes|no>', 'bring every change there too, each second'],
  ca_file: ['<path>', 'PEM on each replica: authorities of its certificate'],
} as const satisfies Partial<Record<keyof NonNullable<PlaceWish['s3']>, readonly [string, string]>>;
type PlaceWish = Pick<z.input<typeof SetBackupPolicyInputSchema>, 'dir' | 's3' | 'ping_url'>;

type SetOptions = Readonly<Record<string, string | boolean | undefined>> & { readonly yes?: boolean; readonly dryRun?: boolean };

const backupPolicySetCommand: AddCommand = (run) => {
  const command = verb(
    'set',
    'Set the policy of backups for the whole cluster; what is not given stays. Asks when it deletes snapshots. Needs the role admin.',
  );
  for (const [rule, [value, description]] of Object.entries(RULES)) command.option(`${optionOf(rule)} ${value}`, description);
  command
    .option('--dir <path>', 'directory of snapshots on every replica; "default": backups in data_dir')
    .option('--ping-url <url>', 'URL that is asked whenever a backup was verified; "none": no more');
  for (const [key, [value, description]] of Object.entries(S3)) command.option(`${optionOf(`s3_${key}`)} ${value}`, description);
  return command
    .option('--s3-secret-stdin', 'read the secret of the object store from standard input')
    .option('--no-s3', 'no object store any more')
    .option('--dry-run', 'only show what it would do')
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
Examples:
  quorate backup policy set --enabled yes --interval 6h --retention 7 --keep-daily 14
  quorate backup policy set --retention 3 --dry-run
  quorate backup policy set --dir /mnt/backups
  quorate backup policy set --s3-endpoint https://s3.example.com --s3-bucket acme --s3-access-key-id AKIA… --s3-secret-stdin < secret`,
    )
    .action(
      run(async (session, options: SetOptions) => {
        const client = await session.connect();
        const { policy } = await client.ask(BackupPolicyOutputSchema, (api, at) => api.backups.policy.get.query(undefined, at));
        const given = givenOf(options, policy.rules);
        const place = await placeOf(session, options, policy.place);
        if (Object.keys({ ...given, ...place }).length === 0)
          throw new AppError('INVALID_INPUT', { message: 'there is nothing to change', hint: 'Give at least one rule: --retention 7.' });
        const rules = { ...policy.rules, ...given };
        const input = checkInput(SetBackupPolicyInputSchema, { ...rules, ...place, ifMatch: policy.etag }, place.s3 == null ? '' : 'the policy');
        if (options.dryRun === true) {
          const preview = await previewOf(client, rules);
          return show(session, preview, () => policyPreviewView(preview, session.terminal.now()));
        }
        if (options.yes !== true) await confirmPolicy(session, client, rules);
        const answer = await client.ask(BackupPolicyOutputSchema, (api, at) => api.backups.policy.set.mutate(input, at));
        return show(session, answer, () => backupPolicyView(answer.policy, session.terminal.now()));
      }),
    );
};

/** What is wished of the place: what is not given stays. Throws INVALID_INPUT. */
const placeOf = async (session: Session, options: SetOptions, now: BackupPolicy['place']): Promise<PlaceWish> => {
  const { dir, pingUrl } = options;
  const given = Object.keys(S3).flatMap((key) => {
    const option = `s3_${key}`;
    const text = options[attributeOf(option)];
    return typeof text === 'string' ? [[key, key === 'path_style' || key === 'continuous' ? typedValueOf(optionOf(option), text, true) : text] as const] : [];
  });
  const isNewSecret = options.s3SecretStdin === true;
  return {
    ...(typeof dir === 'string' ? { dir: dir === 'default' ? null : dir } : {}),
    ...(typeof pingUrl === 'string' ? { ping_url: pingUrl === 'none' ? null : pingUrl } : {}),
    ...(options.s3 === false ? { s3: null } : {}),
    ...(given.length > 0 || isNewSecret
      ? { s3: { ...now.s3, ...Object.fromEntries(given), ...(await secretOf(session, { isNewSecret, isSet: now.s3 !== null })) } as PlaceWish['s3'] }
      : {}),
  };
};

const secretOf = async (session: Session, { isNewSecret, isSet }: { readonly isNewSecret: boolean; readonly isSet: boolean }) => {
  if (isNewSecret) return { secret_access_key: (await readSecretLines(session, ['secret']))[0] ?? '' };
  return isSet ? {} : { secret_access_key: await askSecret(session, 'Secret of the access key: ', 'Give --s3-secret-stdin.') };
};

const optionOf = (rule: string): string => `--${rule.replaceAll('_', '-')}`;
const attributeOf = (rule: string): string => rule.replaceAll(/_(\w)/g, (_, letter: string) => letter.toUpperCase());

/** The rules among the options, each of the type that it has now. Throws INVALID_INPUT. */
const givenOf = (options: SetOptions, now: BackupRulesText): Partial<BackupRulesText> =>
  Object.fromEntries(
    Object.entries(now).flatMap(([rule, present]) => {
      const text = options[attributeOf(rule)];
      return typeof text === 'string' ? [[rule, typedValueOf(optionOf(rule), text, present)]] : [];
    }),
  );

const typedValueOf = (option: string, text: string, like: unknown): string | number | boolean => {
  if (typeof like === 'number') return wholeNumber(option, text);
  if (typeof like !== 'boolean') return text;
  if (text === 'yes' || text === 'no') return text === 'yes';
  throw new AppError('INVALID_INPUT', { message: `${option} ${JSON.stringify(text)} is neither yes nor no` });
};

const backupPolicyShowCommand: AddCommand = (run) =>
  verb('show', 'Show what holds for backups, who set it, and which replica goes by it.', [
    'quorate backup policy show',
    'quorate backup policy show --json | jq .policy.rules',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(BackupPolicyOutputSchema, (api, at) => api.backups.policy.get.query(undefined, at));
      show(session, answer, () => backupPolicyView(answer.policy, session.terminal.now()));
    }),
  );

/** `quorate backup policy …`. */
export const backupPolicyCommand: AddCommand = (run) =>
  verb('policy', 'The policy of backups: one for the whole cluster, in place of what the configuration files say.')
    .addCommand(backupPolicyShowCommand(run))
    .addCommand(backupPolicySetCommand(run))
    .addCommand(backupPolicyResetCommand(run));
