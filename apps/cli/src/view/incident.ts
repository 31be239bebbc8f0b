// Formats incidents for `quorate incident` and `quorate status`.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { Incident, IncidentDetails, ListIncidentsOutput } from '@quorate/core/api/incidents';
import type { NextStep } from '@quorate/core/health/cause';
import { formatCommand } from '@quorate/core/steps/actions';
import { formatTime } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Session } from '../session';
import { colorize } from '../terminal';
import { formatHealthChecks, formatSection, SEVERITY_STYLES } from './status';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';

const MAX_SUMMARIZED = 3;

/** A text that quotes a command needs no second one. */
const formatNextStep = ({ text, action, target }: NextStep): string =>
  action === 'show-help' || text.includes('"quorate ') ? text : `${text} Command: ${formatCommand(action, target)}`;

const formatState = (
  { severity, isRecovered }: Pick<Incident, 'severity' | 'isRecovered'>,
  terminal: DisplayOptions,
) => (isRecovered ? 'recovered' : colorize(terminal, SEVERITY_STYLES[severity], severity));

const formatOpenIncident = (incident: Incident, { healthChecks }: ClusterStatus, terminal: DisplayOptions): string => {
  const { id, title, effect, response, nextStep, since } = incident;
  const check = healthChecks.find(({ code, subject }) => code === incident.code && subject === incident.subject);
  const details = [
    `${effect} ${response}`.trim(),
    `next step: ${formatNextStep(nextStep)}`,
    `details: ${check === undefined ? '' : `${check.evidence}; `}incident ${id} since ${formatTime(since)}`,
  ];
  const head = `  ${formatState(incident, terminal)}: ${sanitizeLine(title)}\n`;
  return head + details.map((line) => `    ${sanitizeLine(line)}\n`).join('');
};

/** Formats the open incidents, and one line for each piece of advice. Returns an empty string if there are neither. */
export const formatProblems = (status: ClusterStatus, terminal: DisplayOptions): string => {
  const { incidents, healthChecks } = status;
  const advice = healthChecks.filter(({ severity }) => severity === 'info');
  const problems = healthChecks.filter(({ severity }) => severity !== 'info');
  return [
    // A replica that has only just started, or has just noticed a problem, has no incident yet.
    incidents.length === 0
      ? formatHealthChecks(problems, terminal)
      : formatSection(
          'incidents',
          incidents.map((incident) => formatOpenIncident(incident, status, terminal)),
        ),
    formatSection(
      'advice (see "quorate cluster status")',
      advice.map(({ title }) => `  ${sanitizeLine(title)}\n`),
    ),
  ]
    .filter((section) => section !== '')
    .join('\n');
};

/** Formats the most severe open incident with its next step, and only the titles of a few further problems. */
export const summarizeProblems = ({ incidents, healthChecks }: ClusterStatus, terminal: DisplayOptions): string => {
  const open = incidents.filter(({ isRecovered }) => !isRecovered);
  // A check fails for a moment before its incident opens.
  const problems = [
    ...open.map((incident) => ({ ...incident, step: formatNextStep(incident.nextStep) })),
    ...healthChecks
      .filter(({ severity }) => open.length === 0 && severity !== 'info')
      .map((check) => ({ ...check, effect: check.impact, response: '', step: check.remedy })),
  ].toSorted((a, b) => Number(b.severity === 'critical') - Number(a.severity === 'critical'));
  const lines = problems
    .slice(0, MAX_SUMMARIZED)
    .flatMap(({ severity, title, effect, response, step }, index) => [
      `${colorize(terminal, SEVERITY_STYLES[severity], severity)}: ${sanitizeLine(title)}`,
      ...(index === 0 ? [`${effect} ${response}`.trim(), `Next step: ${step}`] : []).map(
        (line) => `  ${sanitizeLine(line)}`,
      ),
    ]);
  if (problems.length > MAX_SUMMARIZED) lines.push(`and ${problems.length - MAX_SUMMARIZED} more`);
  return lines.map((line) => `${line}\n`).join('');
};

const describeState = ({ until, severity, isRecovered }: Incident): string => {
  if (until !== null) return 'ended';
  return isRecovered ? 'recovered' : severity;
};

export const formatIncidents = ({ incidents }: ListIncidentsOutput, { terminal }: Session): string =>
  incidents.length === 0
    ? 'No incidents found.\n'
    : formatTable<Incident>(
        [
          { title: 'ID', cell: ({ id }) => id },
          { title: 'STATE', cell: describeState },
          { title: 'STARTED', cell: ({ since }) => formatTime(since) },
          { title: 'ENDED', cell: ({ until }) => (until === null ? '-' : formatTime(until)), extra: 1 },
          { title: 'CAUSE', cell: ({ title }) => title },
        ],
        incidents,
        terminal,
      );

export const formatIncidentDetails = (incident: IncidentDetails, { terminal }: Session): string => {
  const { id, title, severity, effect, response, nextStep, since, until, notifiedChannels, isMuted } = incident;
  return [
    formatKeyValues([
      ['Incident', id],
      ['Cause', title],
      ['Severity', severity],
      ['Started', formatTime(since)],
      ['Ended', until && formatTime(until)],
      ['Effect', effect],
      ['Response', response || null],
      ['Next step', until === null ? formatNextStep(nextStep) : null],
      ['Alerts', [...notifiedChannels, ...(isMuted ? ['(muted)'] : [])].join(', ') || 'none'],
    ]),
    formatSection(
      'timeline',
      incident.timeline.map(({ at, text }) => `  ${formatTime(at)}  ${sanitizeLine(text)}\n`),
    ),
    formatHealthChecks(incident.checks, terminal),
  ].join('\n');
};
