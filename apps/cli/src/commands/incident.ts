// Implements `quorate incident`, which shows open and past incidents.

import { IncidentDetailsSchema, ListIncidentsOutputSchema } from '@quorate/core/api/incidents';
import { formatIncidentDetails, formatIncidents } from '../view/incident';
import { defineCommandGroup } from './command';
import { defineListCommand, defineShowCommand, WATCH_OPTION } from './declared-commands';

export const incidentCommand = defineCommandGroup('incident', 'List and show open and past incidents.', [
  defineListCommand({
    description: 'List the open incidents, and those that ended last. Works without quorum.',
    examples: ['quorate incident list', `quorate incident list -o json | jq '.incidents[] | select(.until == null)'`],
    options: [WATCH_OPTION],
    output: ListIncidentsOutputSchema,
    call: (api, _, call) => api.incidents.list.query(undefined, call),
    format: formatIncidents,
  }),
  defineShowCommand({
    description: 'Show an incident with its timeline and its health checks.',
    examples: ['quorate incident show 3f9a1c0b7e21'],
    argument: ['<incident>', 'ID of the incident'],
    options: [WATCH_OPTION],
    output: IncidentDetailsSchema,
    call: (api, { name: id }, call) => api.incidents.get.query({ id }, call),
    format: formatIncidentDetails,
  }),
]);
