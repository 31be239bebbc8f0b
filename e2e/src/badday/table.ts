// Formats failure scenarios for the documentation, and their results for the terminal.

import type { ScenarioDescription, ScenarioResult, Topic } from './scenario';

const escapeCell = (text: string): string => text.replaceAll('|', '\\|').replaceAll('<', '&lt;').replaceAll('\n', ' ');

/** Messages show commands in double quotes. This converts those commands to Markdown code spans. */
export const formatCommands = (text: string): string =>
  text.replaceAll(
    /"((?:sudo|quorated?|journalctl|systemctl|timedatectl|chronyc|dmesg|date|ip address)\b[^"]*)"/g,
    '`$1`',
  );

const renderRow = ({ name, injected, promised, by }: ScenarioDescription): string => {
  const action = by === 'nobody' ? 'None' : formatCommands(by);
  return `| ${escapeCell(injected)} | ${escapeCell(promised)} | ${escapeCell(action)} | \`${name}\` |`;
};

/** Renders docs/concepts/failure-scenarios.md, with one table for each topic. */
export const renderScenarioDocs = (topics: readonly Topic[]): string => {
  const sections = topics.map(({ name, title, scenarios }) =>
    [
      `## ${title}`,
      '',
      '| Scenario | Expected behavior | Manual action | Test name |',
      '|---|---|---|---|',
      ...scenarios.map(renderRow),
      '',
      `To run all tests in this section, use \`npm run badday -- ${name}\`.`,
    ].join('\n'),
  );
  const count = topics.reduce((sum, { scenarios }) => sum + scenarios.length, 0);
  const testing = `Each of the ${count} scenarios is an automated test that runs against real replicas. To run one test from a source checkout,
use \`npm run badday -- NAME\`.`;
  return `${[INTRODUCTION, testing, ...sections].join('\n\n')}\n`;
};

const INTRODUCTION = `# Failure scenarios

<!-- Generated from e2e/src/badday/days. Do not edit. Change the sources and run e2e/src/badday/table.test.ts with UPDATE_DOCS=1. -->

This page describes how a three-replica cluster responds to common failures, and whether an operator must act. As a
rule, if a replica's local state conflicts with that of a healthy majority, the majority takes precedence.
[Exit reasons](../reference/exit-reasons.md) lists the situations in which a replica exits or stops its etcd member.`;

/** Formats the result of one scenario for the terminal. */
export const formatScenarioResult = ({ row, outcome, seen, seconds }: ScenarioResult): string =>
  [
    `${outcome === 'kept' ? 'passed' : 'FAILED'}  ${row.name}  (${seconds.toFixed(1)} s)`,
    `  scenario  ${row.injected}`,
    `  expected  ${row.promised}`,
    `  observed  ${seen}`,
  ].join('\n');
