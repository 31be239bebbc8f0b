/**
 * Describes the audit log entry of a change to a VM. Project members read the result, so it contains only the fields
 * that are listed here, and never the entry's whole input or the client's address.
 */

import type { VmActivityItem, VmFieldChange } from '@quorate/core/api/vm-activity';
import { VmResponseSpecSchema } from '@quorate/core/api/vm-spec';
import { summarizeRequest } from '@quorate/core/audit/describe-action';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { describeVmDevices } from '@quorate/core/descriptions/devices';
import { toBytes } from '@quorate/core/resources/size';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import { formatForward } from '@quorate/core/vms/forward';
import { listPlacementRules, mergePlacementRules, NO_PLACEMENT_RULES } from '@quorate/core/vms/placement-rules';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/vms/vm-settings';
import * as z from 'zod';

const PLACEMENT_FIELD = 'Placement rules';

const InputSchema = z.object({ snapshot: z.string(), node: z.string(), pool: z.string() }).partial();
const AuditedVmSchema = z.object({
  metadata: z
    .object({
      name: z.string(),
      project: z.string(),
      description: z.string(),
      labels: z.record(z.string(), z.string()),
    })
    .partial(),
  spec: VmResponseSpecSchema,
});
type AuditedVm = z.infer<typeof AuditedVmSchema>;

const parse = <T>(schema: z.ZodType<T>, text: string | null): T | undefined =>
  schema.safeParse(JSON.parse(text ?? 'null')).data;
/** The audit log stores the missing side of a creation or a deletion as the JSON text `null`. */
const hasValue = (text: string | null): boolean => text !== null && text !== 'null';
const join = (parts: readonly unknown[]): string => parts.filter(Boolean).join(', ');
const formatSize = (size: string): string => formatBytes(toBytes(size));

const describeDisk = ({
  size,
  pool,
  image,
  bus,
  sectorFormat,
  wwn,
  serial,
  limits,
  backup,
  detached,
}: AuditedVm['spec']['disks'][number]): string =>
  join([
    `${formatSize(size)} on ${pool}`,
    image && `from ${image}`,
    bus,
    sectorFormat,
    wwn && `WWN ${wwn}`,
    serial && `serial number ${serial}`,
    limits?.bytesPerSecond && `${formatSize(limits.bytesPerSecond)}/s`,
    limits?.iops && `${limits.iops} IOPS`,
    backup === false && 'not backed up',
    detached && 'detached',
  ]);

const describeNic = (nic: AuditedVm['spec']['nics'][number]): string =>
  join([
    `network ${nic.network}`,
    nic.address,
    nic.model,
    nic.linkDown && 'link down',
    nic.vlan && `VLAN ${nic.vlan}`,
    nic.trunks && `trunks ${nic.trunks}`,
    nic.rateLimitMbps && `${nic.rateLimitMbps} Mbit/s`,
    nic.securityGroups && 'security groups',
    nic.antiSpoofing && 'anti-spoofing',
    ...(nic.allowedAddresses ?? []).map((entry) => `allowed address ${entry}`),
    ...(nic.forwards ?? []).map((forward) => `port ${formatForward(forward, { showsTcp: true })}`),
  ]);

/** Returns the formatted values by field. A value that is not set is empty or undefined. */
const listFields = ({ metadata, spec }: AuditedVm): ReadonlyMap<string, string | undefined> => {
  const settings = getVmSettings(spec);
  const rules = mergePlacementRules(undefined, { ...spec.placement, spread: spec.spread }) ?? NO_PLACEMENT_RULES;
  return new Map<string, string | undefined>([
    ['Name', metadata.name],
    ['Project', metadata.project],
    ['Description', metadata.description],
    ...Object.entries(metadata.labels ?? {}).map(([key, value]) => [`Label ${key}`, value || '(empty)'] as const),
    ['vCPUs', String(spec.cpus)],
    ['Memory', formatSize(spec.memory)],
    ['High availability', formatVmSetting(spec.ha)],
    ...spec.disks.map((disk) => [`Disk ${disk.slot}`, describeDisk(disk)] as const),
    ['CD drive 1', spec.iso],
    ['CD drive 2', spec.secondIso],
    ...spec.nics.map((nic) => [`NIC ${nic.mac}`, describeNic(nic)] as const),
    ['Devices', describeVmDevices(spec.devices) ?? undefined],
    [PLACEMENT_FIELD, join(listPlacementRules(rules).map((rule) => rule.join(' ')))],
    ...VM_SETTING_ENTRIES.map(([name, { label }]) => [label, formatVmSetting(settings[name])] as const),
  ]);
};

const listChanges = (before: AuditedVm, after: AuditedVm): VmFieldChange[] => {
  const old = listFields(before);
  const current = listFields(after);
  return [...new Set([...old.keys(), ...current.keys()])]
    .map((field) => ({ field, before: old.get(field) || null, after: current.get(field) || null }))
    .filter((change) => change.before !== change.after);
};

/** Returns what a request asked for, and the values that it changed. A rejected request has changed nothing. */
export const describeRequest = (
  entry: Pick<AuditEntry, 'action' | 'input' | 'before' | 'after' | 'result'>,
): Pick<VmActivityItem, 'summary' | 'detail' | 'changes'> => {
  const { snapshot, node, pool } = parse(InputSchema, entry.input) ?? {};
  const summary = summarizeRequest(entry);
  const before = parse(AuditedVmSchema, entry.before);
  const after = parse(AuditedVmSchema, entry.after);
  if (entry.result === 'refused') return { summary, detail: null, changes: [] };
  if (before && after) return { summary, detail: null, changes: listChanges(before, after) };
  const isEdit =
    (hasValue(entry.before) && hasValue(entry.after)) ||
    ['vms.update', 'vms.setMetadata', 'vms.rename'].includes(entry.action);
  if (isEdit)
    return { summary, detail: 'The audit log does not have the complete values of this change.', changes: [] };
  const isMigration = entry.action === 'vms.migrate';
  const detail = join([
    after && `${pluralize(after.spec.cpus, 'vCPU')}, ${formatSize(after.spec.memory)} memory`,
    snapshot,
    isMigration && node && `to ${node}`,
    isMigration && pool && `to pool ${pool}`,
  ]);
  return { summary, detail: detail || null, changes: [] };
};

/**
 * Replaces the IDs of VMs in changed placement rules with their names. An ID that `readVms` does not return is kept.
 * `readVms` is called only if an item has changed the rules.
 */
export const withVmNames = async (
  items: readonly VmActivityItem[],
  readVms: () => Promise<readonly { readonly id: string; readonly fullName: string }[]>,
): Promise<VmActivityItem[]> => {
  const isRule = ({ field }: VmFieldChange): boolean => field === PLACEMENT_FIELD;
  const vms = items.some(({ changes }) => changes.some(isRule)) ? await readVms() : [];
  const addNames = (text: string | null): string | null =>
    text && vms.reduce((result, { id, fullName }) => result.replaceAll(`VM ${id} `, `VM ${fullName} `), text);
  const convert = (change: VmFieldChange): VmFieldChange =>
    isRule(change) ? { ...change, before: addNames(change.before), after: addNames(change.after) } : change;
  return items.map((item) => ({ ...item, changes: item.changes.map(convert) }));
};
