import { PassThrough } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { promptUser } from './prompt';

/** Creates a fake terminal that responds to each prompt with the next of these answers. */
const fakeTerminal = (answers: readonly string[]) => {
  const input = new PassThrough();
  const remaining = [...answers];
  let displayed = '';
  const output = Object.assign(new PassThrough(), { isTTY: true, columns: 80 });
  output.on('data', (chunk: Buffer) => {
    displayed += chunk.toString();
    if (chunk.toString().includes('? ')) setImmediate(() => input.write(`${remaining.shift() ?? ''}\r`));
  });
  return { streams: { input, output, interrupt: () => undefined }, displayed: () => displayed };
};
const { signal } = new AbortController();

it('echoes normal input but never a secret, even after an earlier prompt', async () => {
  const { streams, displayed } = fakeTerminal(['ada', 'open sesame', 'yes']);
  expect(await promptUser(streams, 'User? ', { signal, echo: true })).toBe('ada');
  expect(await promptUser(streams, 'Password? ', { signal, echo: false })).toBe('open sesame');
  expect(await promptUser(streams, 'Sure? ', { signal, echo: true })).toBe('yes');
  expect(displayed()).toContain('ada');
  expect(displayed()).toContain('yes');
  expect(displayed()).not.toContain('sesame');
});

it('returns an empty answer at the end of the input', async () => {
  const { streams } = fakeTerminal([]);
  const answer = promptUser(streams, 'User: ', { signal, echo: false });
  streams.input.end();
  expect(await answer).toBe('');
});

it('returns an empty answer if the command has already read all of the input', async () => {
  const { streams } = fakeTerminal([]);
  await text(streams.input.end('a manifest'));
  expect(await promptUser(streams, 'User: ', { signal, echo: true })).toBe('');
});
