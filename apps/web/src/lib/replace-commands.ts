/**
 * The daemon writes one message for the CLI and the dashboard, and quotes the command that helps. This module replaces
 * such a command with the page that does the same.
 */
import { capitalize } from './format';

const VM_PAGE = "the VM's page";
const HOST_PAGE = "the host's page";

/**
 * The pages by the first words of a command. The longest match applies. A command that has no page, or whose page is
 * null, cannot be run in the dashboard and stays in the text.
 */
const PAGES: Readonly<Record<string, string | null>> = {
  account: 'the Account page',
  alert: 'the Alerts page',
  apply: 'the Apply manifest page',
  backup: 'the Backups page',
  'backup policy': 'the Policies page',
  'backup repository': 'the Destinations page',
  'cluster audit': 'the Log page',
  'cluster backup': 'the Backups page',
  'cluster backup policy': 'the Policies page',
  'cluster backup restore-records': null,
  'cluster certificate': 'the Certificates page',
  'cluster database': 'the Control plane page',
  'cluster ha': 'the Hosts page',
  'cluster member': 'the Control plane page',
  'cluster member restart': null,
  'cluster recovery-kit': 'the Recovery page',
  'cluster restore': 'the Backups page',
  'cluster rotate': 'the Certificates page',
  'cluster site restore': 'the Recovery page',
  'cluster status': 'the Control plane page',
  'cluster take-over': 'the Overview page',
  'cluster upgrade': 'the Hosts page',
  file: 'the Files page',
  host: HOST_PAGE,
  'host add': 'the Hosts page',
  'host bmc': 'the Power tab of the host',
  'host device': 'the Devices page',
  'host list': 'the Hosts page',
  image: 'the Images page',
  incident: 'the Incidents page',
  job: 'the Jobs page',
  'job schedule': 'the Schedules page',
  kv: 'the Keys page',
  network: 'the Networks page',
  'network load-balancer': 'the Load balancers page',
  'network security-group': 'the Security groups page',
  'node list': 'the Hosts page',
  project: 'the Projects page',
  restore: 'the Backups page',
  settings: 'the Settings page',
  status: 'the Overview page',
  storage: 'the Storage page',
  task: 'the Tasks page',
  token: 'the Users page',
  user: 'the Users page',
  vm: VM_PAGE,
  'vm list': 'the VMs page',
};

/** The buttons whose names differ from the last word of their command. The first match applies. */
const BUTTONS: readonly (readonly [RegExp, string])[] = [
  [/^vm stop .*--force/, 'Power off'],
  [/^vm stop/, 'Shut down'],
  [/^host add/, 'Add host'],
  [/^host set .*--trust/, 'Allow backup access'],
  [/^host set .*--schedulable/, 'End maintenance'],
  [/^host bmc set/, 'Add BMC'],
  [/^backup create/, 'Back up'],
  [/--abort/, 'Abort'],
  [/--renew/, 'Renew now'],
  [/^cluster database .*--defrag/, 'Defragment'],
];
const READING_VERBS = /^(list|show|status|logs|wait|browse|ha)$/;
const VERBS =
  /^(accept|add-disk|cancel|check|confirm-off|copy|create|delete|enable|maintenance|migrate|rebuild|reboot|remove|remove-host|repair|replace|replace-disk|restore|resume|retry|rotate|scan|set|start|take-over|test|undo|update|upgrade|upload|verify|wipe)$/;

/** A command that must run on a host, for example because the cluster has no quorum, is not matched. */
const COMMAND =
  /(\b[Rr]un |(?:,? or)? with )?"quorate ([^"]+)"(?! as root| on (?:another|that|this|the|each|one) host)/g;

const findPage = (words: readonly string[]): string | null => {
  const prefixes = words.map((_, index) => words.slice(0, index + 1).join(' '));
  const page = PAGES[prefixes.findLast((prefix) => Object.hasOwn(PAGES, prefix)) ?? ''] ?? null;
  const name = words[2] ?? '';
  const isNamed = (page === VM_PAGE || page === HOST_PAGE) && /^[a-z]/.test(name) && !isVerb(name);
  return isNamed && (isVerb(words[1] ?? '') || words[1] === 'stop') ? `the page of ${name}` : page;
};

const isVerb = (word: string): boolean => VERBS.test(word) || READING_VERBS.test(word);

/** Returns the button and its page, such as `"Migrate" on the page of web1`, or null for a command that only reads. */
const findButton = (command: string, page: string): string | null => {
  const verb = command.split(' ').slice(0, 4).findLast(isVerb);
  const derived = verb === undefined || READING_VERBS.test(verb) ? undefined : verb.replaceAll('-', ' ');
  const button = BUTTONS.find(([pattern]) => pattern.test(command))?.[1] ?? (derived === 'set' ? 'Edit' : derived);
  return button === undefined ? null : `"${capitalize(button)}" on ${page}`;
};

const replaceCommand = (match: string, lead: string | undefined, command: string): string => {
  const page = findPage(command.split(' '));
  if (page === null) return match;
  const button = findButton(command, page);
  if (lead === undefined) return button ?? page;
  // The text has already named the dashboard's way.
  if (lead.endsWith(' or with ')) return '';
  if (lead === ' with ') return ` on ${page}`;
  const instruction = button === null ? `open ${page}` : `use ${button}`;
  return lead === 'Run ' ? capitalize(instruction) : instruction;
};

/** Replaces each quoted `quorate` command in a message from the daemon with its page, if the dashboard has one. */
export const replaceCommands = (text: string): string => {
  const replaced = text.replace(COMMAND, replaceCommand);
  if (replaced === text) return text;
  // Two commands can lead to the same page, and a command can start a sentence.
  return replaced
    .replace(/(the (?:page of [\w.-]*\w|[\w' ]+? page))(?:,? (?:and|or)|,) \1/g, '$1')
    .replace(/(^|\. )the /g, '$1The ');
};
