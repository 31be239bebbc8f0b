// The API procedures for browsing the records in a cluster backup and comparing them with the current state.

import {
  CompareRecordInputSchema,
  CompareRecordOutputSchema,
  DiffSnapshotInputSchema,
  DiffSnapshotOutputSchema,
  LastSeenInputSchema,
  LastSeenOutputSchema,
  ListRecordKindsInputSchema,
  ListRecordKindsOutputSchema,
  ListRecordsInputSchema,
  ListRecordsOutputSchema,
  ShowRecordInputSchema,
  ShowRecordOutputSchema,
} from '@quorate/core/api/browse';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, operatorProcedure } from '../../../platform/rpc/procedures';
import type { BrowseService } from './browse';

/** A backup contains the records of every scope. */
const browseProcedure = operatorProcedure.meta({ scope: 'unscoped' });

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly browse: BrowseService;
  }
}

/**
 * The direction is from the backup to the other side, so `added` means that the backup lacks the record. All pages use
 * the same revision of the live store.
 */
const diffSnapshot = browseProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/diff',
      summary: 'Compare a cluster backup with the current state or with another backup',
      tag: 'backups',
    },
  })
  .input(DiffSnapshotInputSchema.strict())
  .output(DiffSnapshotOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.browse.diff(input, signal ?? ctx.closing));

const compareRecord = browseProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/diff/record',
      summary: 'Compare the fields of one record in a cluster backup with the current state or another backup',
      tag: 'backups',
    },
  })
  .input(CompareRecordInputSchema.strict())
  .output(CompareRecordOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.browse.compare(input, signal ?? ctx.closing));

const findLastSeen = browseProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/records/last-seen',
      summary: 'Find the latest cluster backup that contains a record, searching backward from this backup',
      tag: 'backups',
    },
  })
  .input(LastSeenInputSchema.strict())
  .output(LastSeenOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.browse.lastSeen(input, signal ?? ctx.closing));

/**
 * The first call opens the backup, which takes seconds for a large one. The backup stays open for five minutes after
 * the last call.
 */
const listRecordKinds = browseProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/records/kinds',
      summary: 'Count the records in a cluster backup by kind',
      tag: 'backups',
    },
  })
  .input(ListRecordKindsInputSchema.strict())
  .output(ListRecordKindsOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.browse.kinds(input.name, signal ?? ctx.closing));

/** Records are sorted by path. */
const listRecords = browseProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/records',
      summary: 'List the records in a cluster backup',
      tag: 'backups',
    },
  })
  .input(ListRecordsInputSchema.strict())
  .output(ListRecordsOutputSchema)
  .query(({ ctx, input, signal }) => ctx.services.browse.list(input, signal ?? ctx.closing));

const showRecord = browseProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/backups/{name}/records/value',
      summary: 'Get a record from a cluster backup, with secrets redacted',
      tag: 'backups',
    },
  })
  .input(ShowRecordInputSchema.strict())
  .output(ShowRecordOutputSchema)
  .query(({ ctx, input, signal }) =>
    ctx.services.browse.show(input, { secrets: false, signal: signal ?? ctx.closing }),
  );

/** This procedure changes nothing. It is a mutation so that the audit log records who has seen a secret. */
const revealRecord = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/backups/{name}/records/reveal',
      summary: 'Get a record from a cluster backup, including its hashes and encrypted values',
      tag: 'backups',
    },
    record: 'audit-only',
  })
  .input(ShowRecordInputSchema.strict())
  .output(ShowRecordOutputSchema)
  .mutation(({ ctx, input, signal }) => {
    ctx.audit.change({ target: `${input.name} ${input.path}` });
    return ctx.services.browse.show(input, { secrets: true, signal: signal ?? ctx.closing });
  });

export const browseRouter = t.router({
  kinds: listRecordKinds,
  list: listRecords,
  get: showRecord,
  reveal: revealRecord,
  diff: diffSnapshot,
  compare: compareRecord,
  lastSeen: findLastSeen,
});
