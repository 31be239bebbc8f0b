import { ACTIONS, isAction, isChange } from '@quorate/core/steps/actions';
import type { Step } from '@quorate/core/steps/step-schema';
import { capitalize } from './format';
import { getStepLink } from './step-links';

/**
 * Replaces the quoted command of each step with the place in the dashboard that does the same. The word that introduces
 * a command changes with it, because a page is opened and not run. A step of a later version keeps its command.
 */
export const replaceSteps = (text: string, steps: readonly Step[] = []): string => {
  let result = text;
  for (const { action, target, command } of steps) {
    if (!isAction(action)) continue;
    const place = `the ${getStepLink(action, target).name}`;
    const subject = isChange(action) ? `"${ACTIONS[action].label}" on ${place}` : place;
    const instruction = `${isChange(action) ? 'use' : 'open'} ${subject}`;
    const quoted = `"${command}"`;
    if (result.startsWith(quoted)) result = capitalize(subject) + result.slice(quoted.length);
    const wordings = [
      ['Run ', capitalize(instruction)],
      ['run ', instruction],
      ['runs ', `${isChange(action) ? 'uses' : 'opens'} ${subject}`],
      [' with ', ` on ${place}`],
      ['. ', `. ${capitalize(subject)}`],
      ['', subject],
    ] as const;
    for (const [lead, wording] of wordings) result = result.split(lead + quoted).join(wording);
  }
  return result;
};
