import { expect, it } from 'vitest';
import { createPagesUnderstood } from './pages-understood';

it.each([
  ['all are heard, and new', ['0.3.0', '0.3.0'], [], [true, true]],
  ['one is heard to be older', ['0.3.0', '0.2.5'], ['0.3.0'], [false, false]],
  ['an older one is down', ['0.3.0', null], ['0.3.0', '0.2.5'], [false, false]],
  ['a new one is down', ['0.3.0', null], ['0.3.0', '0.3.0'], [false, true]],
  ['nobody is known yet', [], [], [false, false]],
])('pages are on only when every replica is known to read them: %s', async (_title, heard, stored, answers) => {
  const members = () => heard.map((quorateVersion) => ({ quorateVersion }));
  const ask = createPagesUnderstood({ members, storedVersions: async () => stored, nowMs: () => 0 });
  const first = ask();
  await new Promise(setImmediate);
  expect([first, ask()]).toEqual(answers);
});
