'use client';

import type { BackupPolicy } from '@quorate/core/api/backup-policy';
import { formatBytes } from '../../lib/format';
import { SelectField } from '../../ui/select-field';
import { Switch } from '../../ui/switch';
import { TextField } from '../../ui/text-field';
import { NO_PING, type PlaceDraft, type PolicyDraft, type RuleProblems, ruleNames } from './policy-draft';

type PolicyFieldsProps = {
  readonly draft: PolicyDraft;
  readonly problems: RuleProblems;
  readonly onChange: (part: Partial<PolicyDraft>) => void;
};

const takers = [
  { value: 'one', label: 'One for the cluster' },
  { value: 'each', label: 'Each replica its own' },
] as const;
const compressions = [
  { value: 'none', label: 'None' },
  { value: 'gzip', label: 'gzip' },
] as const;
const encryptions = [
  { value: 'none', label: 'None' },
  { value: 'cluster-key', label: 'With the cluster key' },
] as const;
/** Below the word "Keep". */
const tiers = { retention: 'Newest', keep_hourly: 'Hours', keep_daily: 'Days', keep_weekly: 'Weeks', keep_monthly: 'Months' } as const;
const TIERS = ['retention', 'keep_hourly', 'keep_daily', 'keep_weekly', 'keep_monthly'] as const;

/** Every rule that may hold for the whole cluster. */
export const PolicyFields = ({ draft, problems, onChange }: PolicyFieldsProps) => {
  const text = (rule: 'interval' | 'target_age' | 'rate_limit' | (typeof TIERS)[number], hint?: string) => (
    <TextField
      key={rule}
      label={rule in tiers ? tiers[rule as keyof typeof tiers] : ruleNames[rule]}
      {...(hint === undefined ? {} : { hint })}
      error={problems[rule] ?? null}
      inputMode={rule === 'interval' || rule === 'target_age' ? 'text' : 'numeric'}
      autoComplete="off"
      spellCheck={false}
      value={draft[rule]}
      onValue={(value) => onChange({ [rule]: value })}
    />
  );
  const limit = Number(draft.rate_limit);
  return (
    <>
      <Switch checked={draft.enabled} onChange={() => onChange({ enabled: !draft.enabled })}>
        Take snapshots periodically
      </Switch>
      <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
        {text('interval', '30m, 6h, 1d')}
        {text('target_age', 'The newest verified one should never be older.')}
      </div>
      <fieldset className="flex flex-col gap-2">
        <legend className="mb-1 text-sm font-medium">Keep</legend>
        <div className="grid grid-cols-2 items-start gap-3 sm:grid-cols-5">{TIERS.map((tier) => text(tier))}</div>
        <p className="text-xs text-faint">The newest ones, and beside them the newest of each of so many hours, days, weeks and months (UTC).</p>
      </fieldset>
      <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
        <SelectField
          size="normal"
          label={ruleNames.each}
          options={takers}
          value={draft.each ? 'each' : 'one'}
          onValue={(value) => onChange({ each: value === 'each' })}
        />
        {text('rate_limit', limit > 0 ? `${formatBytes(limit)} a second` : '0: as fast as it goes')}
        <SelectField
          size="normal"
          label={ruleNames.compression}
          options={compressions}
          value={draft.compression}
          onValue={(compression) => onChange({ compression })}
        />
        <SelectField
          size="normal"
          label={ruleNames.encryption}
          options={encryptions}
          value={draft.encryption}
          onValue={(encryption) => onChange({ encryption })}
        />
      </div>
      <Switch checked={draft.copies} onChange={() => onChange({ copies: !draft.copies })}>
        Replicas pull and verify copies of what others have taken
      </Switch>
    </>
  );
};

type PlaceFieldsProps = {
  readonly draft: PlaceDraft;
  readonly now: BackupPolicy['place'];
  readonly onChange: (part: Partial<PlaceDraft>) => void;
};

/** Where snapshots lie, and who else gets them or hears of them. */
export const PlaceFields = ({ draft, now, onChange }: PlaceFieldsProps) => {
  const text = (key: Exclude<keyof PlaceDraft, 'isContinuous'>, label: string, hint?: string) => (
    <TextField
      label={label}
      {...(hint === undefined ? {} : { hint })}
      type={key === 'secret' ? 'password' : 'text'}
      autoComplete="off"
      spellCheck={false}
      value={draft[key]}
      onValue={(value) => onChange({ [key]: value })}
    />
  );
  return (
    <>
      {text('dir', 'Directory on each replica', 'Empty: backups in its data directory. Existing snapshots move along.')}
      <fieldset className="flex flex-col gap-2">
        <legend className="mb-1 text-sm font-medium">Copies in an object store</legend>
        <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
          {text('endpoint', 'URL', 'https://…, for any that speaks the S3 protocol. Empty: none.')}
          {text('bucket', 'Bucket')}
          {text('region', 'Region')}
          {text('prefix', 'Prefix', 'Ends with a slash, or is empty.')}
          {text('accessKeyId', 'Access key')}
          {text('secret', 'Its secret', now.s3 === null ? 'Kept sealed, never shown.' : 'Set. Empty keeps it.')}
        </div>
        {draft.endpoint.trim() !== '' && (
          <Switch checked={draft.isContinuous} onChange={() => onChange({ isContinuous: !draft.isContinuous })}>
            Continuous copy: bring every change there too, each second
          </Switch>
        )}
      </fieldset>
      {text(
        'pingUrl',
        'URL that hears of each verified backup',
        now.pingHost === null
          ? 'For a service that raises an alarm when it hears nothing.'
          : `One is set, at ${now.pingHost}. Empty keeps it, “${NO_PING}” removes it.`,
      )}
    </>
  );
};

/** What configurations of replicas say themselves: it goes before the policy there. Nothing where none says anything. */
export const SaidByFiles = ({ replicas }: Pick<BackupPolicy, 'replicas'>) => {
  const said = replicas.flatMap(({ replica, said: here }) => here.map(({ key, where }) => ({ replica, key, where })));
  if (said.length === 0) return null;
  return (
    <div className="flex flex-col gap-1">
      <p>A configuration file goes before the policy on its replica, in what it says:</p>
      <ul aria-label="Said by configuration files" className="flex flex-col gap-0.5 text-xs">
        {said.map(({ replica, key, where }) => (
          <li key={`${replica} ${key}`} className="wrap-anywhere">
            {replica}: <code className="font-mono">{key}</code> <span className="text-soft">in {where}</span>
          </li>
        ))}
      </ul>
    </div>
  );
};
