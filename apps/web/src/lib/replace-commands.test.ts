import { expect, it } from 'vitest';
import { replaceCommands } from './replace-commands';

it.each([
  ['Run "quorate host maintenance n1 --vms-only" first.', 'Use "Maintenance" on the page of n1 first.'],
  ['If it hangs, run "quorate vm stop NAME --force".', 'If it hangs, use "Power off" on the VM\'s page.'],
  ['Run "quorate task list" to see the tasks.', 'Open the Tasks page to see the tasks.'],
  ['Create one with "quorate storage create --shared".', 'Create one on the Storage page.'],
  [
    'Create a kit on the Recovery page or with "quorate cluster recovery-kit create".',
    'Create a kit on the Recovery page.',
  ],
  ['Check with "quorate vm show db" and "quorate vm show db --activity".', 'Check on the page of db.'],
  ['Cancel the jobs (see "quorate job list --phase queued").', 'Cancel the jobs (see the Jobs page).'],
])('replaces the command in: %s', (text, expected) => expect(replaceCommands(text)).toBe(expected));

it.each([
  'To see the VMs of one host, run "quorate vm list" as root on that host.',
  'Run "sudo quorate cluster recover status".',
  'Run "quorated init".',
  'Run "quorate cluster simulate --nodes NAME".',
])('keeps a command that no button can run: %s', (text) => expect(replaceCommands(text)).toBe(text));
