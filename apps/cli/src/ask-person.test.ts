import { PassThrough } from 'node:stream';
import { expect, it } from 'vitest';
import { askPerson } from './ask-person';

/** A terminal whose person answers each question with the next of these. */
const terminal = (answers: readonly string[]) => {
  const input = new PassThrough();
  const left = [...answers];
  let seen = '';
  const output = Object.assign(new PassThrough(), { isTTY: true, columns: 80 });
  output.on('data', (chunk: Buffer) => {
    seen += chunk.toString();
    if (chunk.toString().includes('? ')) setImmediate(() => input.write(`${left.shift() ?? ''}\r`));
  });
  return { ends: { input, output, interrupt: () => undefined }, seen: () => seen };
};
const { signal } = new AbortController();

it('shows what is typed, and nothing of a secret, also not after another question', async () => {
  const { ends, seen } = terminal(['ada', 'open sesame', 'yes']);
  expect(await askPerson(ends, 'User? ', { signal, isShown: true })).toBe('ada');
  expect(await askPerson(ends, 'Password? ', { signal, isShown: false })).toBe('open sesame');
  expect(await askPerson(ends, 'Sure? ', { signal, isShown: true })).toBe('yes');
  expect(seen()).toContain('ada');
  expect(seen()).toContain('yes');
  expect(seen()).not.toContain('sesame');
});

it('takes the end of the input for an empty answer', async () => {
  const { ends } = terminal([]);
  const answer = askPerson(ends, 'User: ', { signal, isShown: false });
  ends.input.end();
  expect(await answer).toBe('');
});
