/**
 * etcd's Auth service by tables.
 * Written by `npm run api-tables` from auth.proto: do not change it by hand.
 */
import { messageType } from "../../grpc/protobuf/message-type.ts";
import { type Rpc, responseHeader, rpc } from "./etcd-api.ts";

const userAddOptions = messageType("UserAddOptions", { no_password: [1, "bool"] });

const permission = messageType("Permission", {
  permType: [1, ["READ", "WRITE", "READWRITE"]],
  key: [2, "bytes"],
  range_end: [3, "bytes"],
});

/** A user as etcd keeps it in its database. */
export const authUser = messageType("User", {
  name: [1, "bytes"],
  password: [2, "bytes"],
  roles: [3, "bytes", "repeated"],
  options: [4, () => userAddOptions],
});

/** A role as etcd keeps it in its database. */
export const authRole = messageType("Role", {
  name: [1, "bytes"],
  keyPermission: [2, () => permission, "repeated"],
});

export const authRpcs = {
  authEnable: rpc(
    "Auth/AuthEnable",
    messageType("AuthEnableRequest", {}),
    messageType("AuthEnableResponse", { header: [1, () => responseHeader] }),
  ),
  authDisable: rpc(
    "Auth/AuthDisable",
    messageType("AuthDisableRequest", {}),
    messageType("AuthDisableResponse", { header: [1, () => responseHeader] }),
  ),
  authStatus: rpc(
    "Auth/AuthStatus",
    messageType("AuthStatusRequest", {}),
    messageType("AuthStatusResponse", {
      header: [1, () => responseHeader],
      enabled: [2, "bool"],
      authRevision: [3, "int64"],
    }),
  ),
  authenticate: rpc(
    "Auth/Authenticate",
    messageType("AuthenticateRequest", { name: [1, "string"], password: [2, "string"] }),
    messageType("AuthenticateResponse", { header: [1, () => responseHeader], token: [2, "string"] }),
  ),
  userAdd: rpc(
    "Auth/UserAdd",
    messageType("AuthUserAddRequest", {
      name: [1, "string"],
      password: [2, "string"],
      options: [3, () => userAddOptions],
      hashedPassword: [4, "string"],
    }),
    messageType("AuthUserAddResponse", { header: [1, () => responseHeader] }),
  ),
  userGet: rpc(
    "Auth/UserGet",
    messageType("AuthUserGetRequest", { name: [1, "string"] }),
    messageType("AuthUserGetResponse", {
      header: [1, () => responseHeader],
      roles: [2, "string", "repeated"],
    }),
  ),
  userList: rpc(
    "Auth/UserList",
    messageType("AuthUserListRequest", {}),
    messageType("AuthUserListResponse", {
      header: [1, () => responseHeader],
      users: [2, "string", "repeated"],
    }),
  ),
  userDelete: rpc(
    "Auth/UserDelete",
    messageType("AuthUserDeleteRequest", { name: [1, "string"] }),
    messageType("AuthUserDeleteResponse", { header: [1, () => responseHeader] }),
  ),
  userChangePassword: rpc(
    "Auth/UserChangePassword",
    messageType("AuthUserChangePasswordRequest", {
      name: [1, "string"],
      password: [2, "string"],
      hashedPassword: [3, "string"],
    }),
    messageType("AuthUserChangePasswordResponse", { header: [1, () => responseHeader] }),
  ),
  userGrantRole: rpc(
    "Auth/UserGrantRole",
    messageType("AuthUserGrantRoleRequest", { user: [1, "string"], role: [2, "string"] }),
    messageType("AuthUserGrantRoleResponse", { header: [1, () => responseHeader] }),
  ),
  userRevokeRole: rpc(
    "Auth/UserRevokeRole",
    messageType("AuthUserRevokeRoleRequest", { name: [1, "string"], role: [2, "string"] }),
    messageType("AuthUserRevokeRoleResponse", { header: [1, () => responseHeader] }),
  ),
  roleAdd: rpc(
    "Auth/RoleAdd",
    messageType("AuthRoleAddRequest", { name: [1, "string"] }),
    messageType("AuthRoleAddResponse", { header: [1, () => responseHeader] }),
  ),
  roleGet: rpc(
    "Auth/RoleGet",
    messageType("AuthRoleGetRequest", { role: [1, "string"] }),
    messageType("AuthRoleGetResponse", {
      header: [1, () => responseHeader],
      perm: [2, () => permission, "repeated"],
    }),
  ),
  roleList: rpc(
    "Auth/RoleList",
    messageType("AuthRoleListRequest", {}),
    messageType("AuthRoleListResponse", {
      header: [1, () => responseHeader],
      roles: [2, "string", "repeated"],
    }),
  ),
  roleDelete: rpc(
    "Auth/RoleDelete",
    messageType("AuthRoleDeleteRequest", { role: [1, "string"] }),
    messageType("AuthRoleDeleteResponse", { header: [1, () => responseHeader] }),
  ),
  roleGrantPermission: rpc(
    "Auth/RoleGrantPermission",
    messageType("AuthRoleGrantPermissionRequest", { name: [1, "string"], perm: [2, () => permission] }),
    messageType("AuthRoleGrantPermissionResponse", { header: [1, () => responseHeader] }),
  ),
  roleRevokePermission: rpc(
    "Auth/RoleRevokePermission",
    messageType("AuthRoleRevokePermissionRequest", {
      role: [1, "string"],
      key: [2, "bytes"],
      range_end: [3, "bytes"],
    }),
    messageType("AuthRoleRevokePermissionResponse", { header: [1, () => responseHeader] }),
  ),
} satisfies { readonly [name: string]: Rpc };
