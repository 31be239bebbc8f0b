/** Converts between a VM backup policy and the values of its form. */

import {
  DEFAULT_POLICY_CRON,
  DEFAULT_POLICY_RETENTION,
  type VmBackupPolicy,
} from '@quorate/core/api/vm-backup-policies';
import { toNumber } from '../../../components/form/form-rules';
import { getVmMode, toSelector } from '../../../components/form/vm-choice-draft';
import { decodeDestination, encodeDestination } from './backup-destinations';
import { toCron, toScheduleDraft } from './schedule-presets';

/** Returns the form values of a policy, or those of a new policy in the browser's time zone. */
export const toPolicyDraft = (policy: VmBackupPolicy | null) => {
  const spec = policy?.spec;
  const { newest, hourly, daily, weekly, monthly } = spec?.retention ?? DEFAULT_POLICY_RETENTION;
  const schedule = spec?.schedule ?? {
    cron: DEFAULT_POLICY_CRON,
    zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
  };
  const vmMode = getVmMode('backup-policy', policy);
  return {
    name: policy?.metadata.fullName ?? '',
    vmMode,
    ...toScheduleDraft(schedule.cron),
    spec: {
      selector: vmMode === 'selector' ? (spec?.selector ?? '') : '',
      schedule,
      destination: encodeDestination(spec?.destination ?? {}),
      retention: {
        newest: `${newest}`,
        hourly: `${hourly}`,
        daily: `${daily}`,
        weekly: `${weekly}`,
        monthly: `${monthly}`,
      },
      verify: spec?.verify ?? true,
    },
  };
};
type PolicyDraft = ReturnType<typeof toPolicyDraft>;

/** Builds the request that creates or updates a policy. */
export const toPolicyInput = ({ name, vmMode, spec, ...schedule }: PolicyDraft) => ({
  metadata: { name },
  spec: {
    ...spec,
    selector: toSelector('backup-policy', { name, vmMode, spec }),
    schedule: { ...spec.schedule, cron: toCron(schedule, spec.schedule.cron) },
    destination: decodeDestination(spec.destination),
    retention: Object.fromEntries(Object.entries(spec.retention).map(([tier, text]) => [tier, toNumber(text)])),
  },
});
