// `npm run badday`: plays bad days on real replicas and prints what was injected, promised and seen.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import type { Row, Seen, Topic } from '../badday/bad-day';
import { renderSeen } from '../badday/table';
import { TOPICS } from '../badday/topics';
import { testDir } from '../harness/paths';

const HELP = `npm run badday [-- OPTIONS] [NAME…]: Run failure scenarios against real replicas.

  NAME         A topic, or all or part of a scenario name. Default: all scenarios.
  --list       List the scenarios without running them.
  --json FILE  Write the results to FILE as JSON.

Topics: ${TOPICS.map(({ name, rows }) => `${name} (${rows.length})`).join(', ')}
`;

const main = async (): Promise<number> => {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { list: { type: 'boolean' }, json: { type: 'string' }, help: { type: 'boolean', short: 'h' } },
  });
  if (values.help) {
    process.stdout.write(HELP);
    return 0;
  }
  const isAsked = (topic: Topic) => (row: Row) =>
    positionals.length === 0 || positionals.some((name) => topic.name === name || row.name.includes(name));
  const topics = TOPICS.filter((topic) => topic.rows.some(isAsked(topic)));
  if (topics.length === 0) {
    process.stderr.write(`no scenario or topic matches ${positionals.join(' or ')}\n\n${HELP}`);
    return 64;
  }
  if (values.list) {
    for (const topic of topics)
      for (const row of topic.rows.filter(isAsked(topic)))
        process.stdout.write(`${topic.name}  ${row.name}: ${row.injected}\n`);
    return 0;
  }
  let takeAway = async (): Promise<void> => undefined;
  const onInterrupt = (close: () => Promise<void>) => {
    takeAway = close;
  };
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => void takeAway().finally(() => process.exit(130)));
  const seen: Seen[] = [];
  let missing = 0;
  for (const topic of topics) {
    const obstacle = await topic.obstacle();
    if (obstacle !== null) {
      missing += topic.rows.filter(isAsked(topic)).length;
      process.stdout.write(`skipped  ${topic.name}: ${obstacle}\n`);
      continue;
    }
    const say = (line: string) => process.stderr.write(`${line}\n`);
    for await (const one of topic.run({
      isAsked: isAsked(topic),
      dir: testDir(`badday-${topic.name}`),
      say,
      onInterrupt,
    })) {
      seen.push(one);
      process.stdout.write(`${renderSeen(one)}\n`);
    }
  }
  if (values.json !== undefined) {
    mkdirSync(path.dirname(path.resolve(values.json)), { recursive: true });
    writeFileSync(values.json, `${JSON.stringify(seen, null, 2)}\n`);
  }
  const broken = seen.filter(({ outcome }) => outcome === 'broken');
  process.stdout.write(
    `\n${seen.length} run, ${broken.length} failed, ${missing} skipped${broken.map(({ row }) => `\n  failed: ${row.name}`).join('')}\n`,
  );
  return broken.length > 0 || missing > 0 ? 1 : 0;
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
