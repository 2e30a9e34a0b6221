/**
 * Two functions of the C library, by which a master gives memory back to the system. Node has neither, but its `node:ffi` can call
 * them. That is still experimental, so nothing depends on it: without one of them a master only stays larger.
 */
import type { DynamicLibrary, FunctionSignature } from "node:ffi";

const program = withoutWarnings(() => new (process.getBuiltinModule("node:ffi").DynamicLibrary)(null));

/** madvise(2). Undefined where it cannot be called. */
export const madvise = functionOf("madvise", { arguments: ["pointer", "u64", "i32"], return: "i32" });

/** malloc_trim(3). Undefined where it cannot be called, as with musl. */
export const mallocTrim = functionOf("malloc_trim", { arguments: ["u64"], return: "i32" });

function functionOf<const T extends FunctionSignature>(name: string, signature: T) {
  return withoutWarnings(() => (program as DynamicLibrary).getFunction(name, signature));
}

/** Undefined where it throws. Node would print two lines among those of the log, which are JSON. */
function withoutWarnings<T>(load: () => T): T | undefined {
  const { emitWarning } = process;
  process.emitWarning = () => {};
  try {
    return load();
  } catch {
    return undefined;
  } finally {
    process.emitWarning = emitWarning;
  }
}
