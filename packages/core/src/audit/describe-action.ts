/** Describes the actions of the audit log in words, for the activity of a VM and for the dashboard's log. */
import { isSettingKey, SETTING_KEYS } from '../config/cluster-settings';
import { getSettingField } from '../config/setting-labels';
import { listWordsOutside } from '../text/search-words';
import type { AuditEntry } from './entry';

type Request = Pick<AuditEntry, 'action' | 'input'>;

/** A request can still fail in its job, so these texts name the request and not its result. */
const SUMMARIES: Readonly<Record<string, string>> = {
  'vms.create': 'Create the VM',
  'vms.clone': 'Create the VM as a clone',
  'vms.import': 'Import the VM',
  'vms.confirmImport': 'Confirm that the source of the import is off',
  'vms.update': 'Edit the configuration',
  'vms.setMetadata': 'Edit the labels or the description',
  'vms.setCloudInit': 'Change the cloud-init settings',
  'vms.stop': 'Shut down',
  'vms.resize': 'Resize a disk',
  'vms.addDisk': 'Add a disk',
  'vms.editDisk': 'Edit a disk',
  'vms.attachDisk': 'Attach a disk',
  'vms.detachDisk': 'Detach a disk',
  'vms.deleteDisk': 'Delete a disk',
  'vms.snapshot': 'Create a snapshot',
  'vms.revert': 'Revert to a snapshot',
  'vms.deleteSnapshot': 'Delete a snapshot',
  'vms.move': 'Move to another project',
  'vmBackups.create': 'Back up',
};

const FORCED_STOP = 'Power off';
const MANIFEST_ORIGIN = '(from a manifest)';

/** Converts the last part of a name, such as `vms.undoRestore` or `vm.backed-up`, to "Undo restore" or "Backed up". */
export const toTitle = (name: string): string =>
  name
    .slice(name.indexOf('.') + 1)
    .replaceAll(/-|(?=[A-Z])/g, ' ')
    .toLowerCase()
    .replace(/^./, (letter) => letter.toUpperCase());

/** Returns what a request asked for, without the kind of resource, such as "Shut down" or "Create". */
export const summarizeRequest = ({ action, input }: Request): string => {
  if (action === 'vms.stop' && JSON.parse(input)?.force === true) return FORCED_STOP;
  return SUMMARIES[action] ?? toTitle(action.split('.').slice(-2).join('.'));
};

/** The kinds of resources whose names cannot be derived from their routers. */
const NOUNS: Readonly<Record<string, string>> = {
  vms: 'VM',
  vmBackups: 'VM backup',
  vmBackupPolicies: 'Backup policy',
  backups: 'Cluster backup',
  nodes: 'Host',
  hostBmcs: 'BMC',
  members: 'Control plane',
  tokens: 'API token',
  kv: 'Key',
  settings: 'Settings',
};

/** Returns the kind of resource that an action concerns, such as "Join token" for `joinTokens.create`. */
const describeActionKind = (action: string): string => {
  const router = action.split('.').at(-2) ?? action;
  const words = toTitle(router).replace(/^Vm /, 'VM ');
  return NOUNS[router] ?? words.replace(/ies$/, 'y').replace(/(?<!s)s$/, '');
};

/** Returns the title with which an entry is shown and searched, such as "VM: Create the VM (from a manifest)". */
export const describeEntry = (entry: Request & Pick<AuditEntry, 'after'>): string => {
  const { action, input, after } = entry;
  const changedKeys = action === 'settings.update' ? Object.keys(JSON.parse(after ?? '{}')).filter(isSettingKey) : [];
  const settings = changedKeys.map((key) => ` ${getSettingField(key).label}`).join(',');
  const origin = JSON.parse(input)?.fromManifest === true ? ` ${MANIFEST_ORIGIN}` : '';
  return `${describeActionKind(action)}: ${summarizeRequest(entry)}${settings}${origin}`;
};

/** Returns the words of a text that a matching entry stores, because `describeEntry` cannot have added them. */
export const listStoredEntryWords = (text = ''): string[] => {
  const labels = SETTING_KEYS.map((key) => getSettingField(key).label);
  const phrases = [...Object.values(SUMMARIES), ...Object.values(NOUNS), ...labels, FORCED_STOP, MANIFEST_ORIGIN];
  // The title has "policy" for the router `policies`.
  return listWordsOutside(text, phrases).map((word) => word.replace(/y$/, ''));
};
