// `npm run badday` runs failure scenarios against real replicas. For each scenario, it prints the injected fault, the
// expected behavior and the observed result.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs } from 'node:util';
import type { ScenarioDescription, ScenarioResult, Topic } from '../badday/scenario';
import { formatScenarioResult } from '../badday/table';
import { TOPICS } from '../badday/topics';
import { testDir } from '../harness/paths';

const HELP = `npm run badday [-- OPTIONS] [NAME…]: Run failure scenarios against real replicas.

  NAME         A topic, or all or part of a scenario name. Default: all scenarios.
  --list       List the scenarios without running them.
  --json FILE  Write the results to FILE as JSON.

Topics: ${TOPICS.map(({ name, scenarios }) => `${name} (${scenarios.length})`).join(', ')}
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
  const isSelected = (topic: Topic) => (scenario: ScenarioDescription) =>
    positionals.length === 0 || positionals.some((name) => topic.name === name || scenario.name.includes(name));
  const topics = TOPICS.filter((topic) => topic.scenarios.some(isSelected(topic)));
  if (topics.length === 0) {
    process.stderr.write(`no scenario or topic matches ${positionals.join(' or ')}\n\n${HELP}`);
    return 64;
  }
  if (values.list) {
    for (const topic of topics)
      for (const scenario of topic.scenarios.filter(isSelected(topic)))
        process.stdout.write(`${topic.name}  ${scenario.name}: ${scenario.injected}\n`);
    return 0;
  }
  let cleanUp = async (): Promise<void> => undefined;
  const onInterrupt = (close: () => Promise<void>) => {
    cleanUp = close;
  };
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => void cleanUp().finally(() => process.exit(130)));
  const results: ScenarioResult[] = [];
  let skippedCount = 0;
  for (const topic of topics) {
    const skipReason = await topic.findSkipReason();
    if (skipReason !== null) {
      skippedCount += topic.scenarios.filter(isSelected(topic)).length;
      process.stdout.write(`skipped  ${topic.name}: ${skipReason}\n`);
      continue;
    }
    const log = (line: string) => process.stderr.write(`${line}\n`);
    for await (const result of topic.run({
      isSelected: isSelected(topic),
      dir: testDir(`badday-${topic.name}`),
      log,
      onInterrupt,
    })) {
      results.push(result);
      process.stdout.write(`${formatScenarioResult(result)}\n`);
    }
  }
  if (values.json !== undefined) {
    mkdirSync(path.dirname(path.resolve(values.json)), { recursive: true });
    writeFileSync(values.json, `${JSON.stringify(results, null, 2)}\n`);
  }
  const failures = results.filter(({ outcome }) => outcome === 'broken');
  process.stdout.write(
    `\n${results.length} run, ${failures.length} failed, ${skippedCount} skipped${failures.map(({ row: scenario }) => `\n  failed: ${scenario.name}`).join('')}\n`,
  );
  return failures.length > 0 || skippedCount > 0 ? 1 : 0;
};

main().then(
  (status) => process.exit(status),
  (error: unknown) => {
    process.stderr.write(`${error instanceof Error ? error.stack : String(error)}\n`);
    process.exit(1);
  },
);
