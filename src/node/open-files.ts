/** How many files and connections this process may have open, and who gets them. */

/**
 * For the log, the database, the links with their strangers (transport/admission.ts) and the metrics listener: clients
 * must not be able to use up what these need.
 */
const RESERVED_FILES = 384;

/**
 * The limit that the system set (`ulimit -n`); Node has raised it to the highest allowed. To be asked before there are
 * connections: the report would look up their other ends' names.
 */
function openFilesMax(): number {
  // Else it looks up the name of each open socket, and all stands still for ten seconds where DNS does not answer.
  Object.assign(process.report, { excludeNetwork: true });
  const report = process.report.getReport() as {
    readonly userLimits?: { readonly open_files?: { readonly soft?: number | "unlimited" } };
  };
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === "number" ? soft : Number.POSITIVE_INFINITY;
}

/** Connections that the client port may have: the system's limit less a reserve, or half of it where it is small. */
export function clientConnectionsMax(openFiles = openFilesMax()): number {
  return Math.floor(Math.max(openFiles - RESERVED_FILES, openFiles / 2));
}
