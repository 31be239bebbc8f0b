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

const previewOf = (client: QuorateClient, input: Preview) =>
  client.ask(BackupPolicyPreviewSchema, (api, at) => api.backups.policy.preview.query(input, at));

/** Shows what would be deleted, and asks; asks nothing when no snapshot goes. Throws CONFIRMATION_REQUIRED. */
const confirmPolicy = async (session: Session, client: QuorateClient, input: Preview): Promise<void> => {
  const preview = await previewOf(client, input);
  if (preview.removed.length === 0) return;
  session.terminal.err(policyPreviewView(preview, session.terminal.now()));
  await confirm(session, {
    word: 'delete',
    doing: 'deleting these backups',
    act: 'change the policy and delete these backups',
    done: 'changed',
  });
};

const backupPolicyResetCommand: AddCommand = (run) =>
  verb(
    'reset',
    "Remove the cluster-wide backup policy and use each replica's configuration file again. Prompts before deleting backups. Requires the admin role.",
    ['quorate backup policy reset'],
  )
    .option('--yes', 'skip the confirmation prompt')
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
  enabled: ['<yes|no>', 'enable scheduled cluster backups'],
  interval: ['<duration>', 'time between scheduled backups, such as 6h'],
  retention: ['<n>', 'number of most recent backups to keep'],
  keep_hourly: ['<n>', 'also keep the latest backup of each hour, for this many hours'],
  keep_daily: ['<n>', 'also keep the latest backup of each day, for this many days'],
  keep_weekly: ['<n>', 'also keep the latest backup of each week, for this many weeks'],
  keep_monthly: ['<n>', 'also keep the latest backup of each month, for this many months'],
  per_replica: ['<yes|no>', 'create a separate backup on every replica instead of one for the cluster'],
  copies: ['<yes|no>', 'copy each backup to the other replicas'],
  target_age: ['<duration>', 'maximum acceptable age of the latest verified backup'],
  compression: ['<mode>', 'backup compression: none or gzip'],
  encryption: ['<mode>', 'backup encryption: none or cluster-key'],
  rate_limit: ['<n>', 'backup bandwidth limit in bytes per second (0 means unlimited)'],
} as const satisfies Record<keyof BackupRulesText, readonly [string, string]>;

/** The object store, named as in `workers.backup.s3`; its secret is never an option, because everybody on the host could read it. */
const S3 = {
  endpoint: ['<url>', 'URL of the object store (S3) for off-site backup copies'],
  bucket: ['<name>', 'S3 bucket name'],
  region: ['<name>', 'S3 region used to sign requests'],
  prefix: ['<prefix/>', 'prefix added to every S3 object name'],
  access_key_id: ['<id>', 'S3 access key ID; you are prompted for the secret key unless you use --s3-secret-stdin'],
  path_style: ['<yes|no>', 'use path-style S3 URLs, with the bucket name in the path'],
  continuous: ['<yes|no>', 'enable continuous backup, which uploads changes to the object store every second'],
  ca_file: ['<path>', 'path to a PEM file on each replica, with the CA certificates used to verify the object store'],
} as const satisfies Partial<Record<keyof NonNullable<PlaceWish['s3']>, readonly [string, string]>>;
type PlaceWish = Pick<z.input<typeof SetBackupPolicyInputSchema>, 'dir' | 's3' | 'ping_url'>;

type SetOptions = Readonly<Record<string, string | boolean | undefined>> & {
  readonly yes?: boolean;
  readonly dryRun?: boolean;
};

const backupPolicySetCommand: AddCommand = (run) => {
  const command = verb(
    'set',
    'Update the cluster-wide backup policy. Omitted options keep their values. Prompts before deleting backups. Requires the admin role.',
  );
  for (const [rule, [value, description]] of Object.entries(RULES))
    command.option(`${optionOf(rule)} ${value}`, description);
  command
    .option('--dir <path>', 'backup directory on every replica, or "default" for <data_dir>/backups')
    .option('--ping-url <url>', 'monitoring URL to request after each verified backup, or "none" to disable');
  for (const [key, [value, description]] of Object.entries(S3))
    command.option(`${optionOf(`s3_${key}`)} ${value}`, description);
  return command
    .option('--s3-secret-stdin', 'read the S3 secret access key from standard input')
    .option('--no-s3', 'stop using the object store for backups')
    .option('--dry-run', 'show the effects of the new policy without applying it')
    .option('--yes', 'skip the confirmation prompt')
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
        const { policy } = await client.ask(BackupPolicyOutputSchema, (api, at) =>
          api.backups.policy.get.query(undefined, at),
        );
        const given = givenOf(options, policy.rules);
        const place = await placeOf(session, options, policy.place);
        if (Object.keys({ ...given, ...place }).length === 0)
          throw new AppError('INVALID_INPUT', {
            message: 'no changes were specified',
            hint: 'Specify at least one option, such as --retention 7.',
          });
        const rules = { ...policy.rules, ...given };
        const input = checkInput(
          SetBackupPolicyInputSchema,
          { ...rules, ...place, ifMatch: policy.etag },
          place.s3 == null ? '' : 'backup policy',
        );
        if (options.dryRun === true) {
          const preview = await previewOf(client, rules);
          return show(session, preview, () => policyPreviewView(preview, session.terminal.now()));
        }
        if (options.yes !== true) await confirmPolicy(session, client, rules);
        const answer = await client.ask(BackupPolicyOutputSchema, (api, at) =>
          api.backups.policy.set.mutate(input, at),
        );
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
    return typeof text === 'string'
      ? [
          [
            key,
            key === 'path_style' || key === 'continuous' ? typedValueOf(optionOf(option), text, true) : text,
          ] as const,
        ]
      : [];
  });
  const isNewSecret = options.s3SecretStdin === true;
  return {
    ...(typeof dir === 'string' ? { dir: dir === 'default' ? null : dir } : {}),
    ...(typeof pingUrl === 'string' ? { ping_url: pingUrl === 'none' ? null : pingUrl } : {}),
    ...(options.s3 === false ? { s3: null } : {}),
    ...(given.length > 0 || isNewSecret
      ? {
          s3: {
            ...now.s3,
            ...Object.fromEntries(given),
            ...(await secretOf(session, { isNewSecret, isSet: now.s3 !== null })),
          } as PlaceWish['s3'],
        }
      : {}),
  };
};

const secretOf = async (
  session: Session,
  { isNewSecret, isSet }: { readonly isNewSecret: boolean; readonly isSet: boolean },
) => {
  if (isNewSecret) return { secret_access_key: (await readSecretLines(session, ['secret']))[0] ?? '' };
  return isSet
    ? {}
    : { secret_access_key: await askSecret(session, 'S3 secret access key: ', 'Use --s3-secret-stdin.') };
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
  throw new AppError('INVALID_INPUT', { message: `invalid ${option} ${JSON.stringify(text)}: must be yes or no` });
};

const backupPolicyShowCommand: AddCommand = (run) =>
  verb('show', 'Show the backup policy, who set it, and which replicas have applied it.', [
    'quorate backup policy show',
    'quorate backup policy show --json | jq .policy.rules',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(BackupPolicyOutputSchema, (api, at) =>
        api.backups.policy.get.query(undefined, at),
      );
      show(session, answer, () => backupPolicyView(answer.policy, session.terminal.now()));
    }),
  );

/** `quorate backup policy …`. */
export const backupPolicyCommand: AddCommand = (run) =>
  verb(
    'policy',
    "Manage the cluster-wide backup policy, which is used instead of the backup settings in each replica's configuration file.",
  )
    .addCommand(backupPolicyShowCommand(run))
    .addCommand(backupPolicySetCommand(run))
    .addCommand(backupPolicyResetCommand(run));
