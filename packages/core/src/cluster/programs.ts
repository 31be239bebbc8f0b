/** What a replica reports about the versions of Quorate and etcd on its host. Upgrades are planned from these reports. */
import * as z from 'zod';

const VersionSchema = z.string().max(64);

/** The response of `GET /v1/replica/programs`. `installed` is the version that a restart would start. */
export const ProgramsSchema = z.object({
  quorate: z.object({
    running: VersionSchema,
    installed: VersionSchema,
    /** True if the installed build differs from the running one, even with the same version. */
    isNew: z.boolean(),
  }),
  /** `file` is the path of the installed executable. */
  etcd: z.object({ running: VersionSchema, installed: VersionSchema, file: z.string() }),
});
export type Programs = z.infer<typeof ProgramsSchema>;

export const needsRestart = ({ quorate, etcd }: Programs): boolean => quorate.isNew || etcd.installed !== etcd.running;
