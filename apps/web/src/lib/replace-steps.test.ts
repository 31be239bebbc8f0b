import { existsSync } from 'node:fs';
import { ACTIONS, isAction } from '@quorate/core/steps/actions';
import { advice, shellCommand, step } from '@quorate/core/steps/advice';
import { expect, it } from 'vitest';
import { pageLink } from './page-link';
import { replaceSteps } from './replace-steps';
import { getStepLink } from './step-links';

it.each([
  ['Use "Maintenance" on the page of n1 first.', advice`Run ${step('drain-host', 'n1')} first.`],
  [
    'If it hangs, use "Power off" on the page of the VM.',
    advice`If it hangs, run ${step('power-off-vm', null, 'NAME')}.`,
  ],
  ['Open the Tasks page to see the tasks.', advice`Run ${step('list-tasks')} to see the tasks.`],
  ['Create one on the Storage page.', advice`Create one with ${step('create-pool', null, '--shared')}.`],
  ['It failed. The Disks tab of n1 shows why.', advice`It failed. ${step('show-host-disks', 'n1')} shows why.`],
  ['Cancel the jobs (see the Jobs page).', advice`Cancel the jobs (see ${step('list-stranded-jobs')}).`],
  ['Run "quorate vm list" as root.', advice`Run ${shellCommand('vm list')} as root.`],
])('writes: %s', (expected, text) => expect(replaceSteps(String(text), text.steps)).toBe(expected));

it('keeps the command of an action that only a later version knows', () => {
  const steps = [{ action: 'clone-host', target: null, command: 'quorate host clone' }];
  expect(replaceSteps('Run "quorate host clone".', steps)).toBe('Run "quorate host clone".');
});

it('links every action to a page that exists, with and without a target', () => {
  const hrefs = Object.keys(ACTIONS)
    .filter(isAction)
    .flatMap((action) => [getStepLink(action).href, getStepLink(action, 'x').href]);
  const isPage = (href: string) => existsSync(new URL(`../app${href.split('?')[0]}/page.tsx`, import.meta.url));
  expect(hrefs.filter((href) => !isPage(href))).toEqual([]);
});

it('encodes the parameters of a link, and leaves out those without a value', () => {
  expect(pageLink('/vms', { selector: 'a=b&c', new: true, window: false, name: null })).toBe(
    '/vms?selector=a%3Db%26c&new=1',
  );
});
