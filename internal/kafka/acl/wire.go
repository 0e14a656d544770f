// SPDX-License-Identifier: Apache-2.0

package acl

import "github.com/twmb/franz-go/pkg/kmsg"

// This file converts ACLs and filters to and from the messages of DescribeAcls, CreateAcls and DeleteAcls.

// Creation returns the ACL as an element of CreateAcls.
func (a ACL) Creation() kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: kmsg.ACLResourceType(a.Resource.Type), ResourceName: a.Resource.Name, ResourcePatternType: a.Pattern,
		Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: a.Permission,
	}
}

// FromCreation is the inverse of [ACL.Creation].
func FromCreation(c kmsg.CreateACLsRequestCreation) ACL {
	return ACL{Resource{Type(c.ResourceType), c.ResourceName}, c.ResourcePatternType, c.Principal, c.Host, Operation(c.Operation), c.PermissionType}
}

// Deleted returns the ACL as an element of a DeleteAcls response.
func (a ACL) Deleted() kmsg.DeleteACLsResponseResultMatchingACL {
	return kmsg.DeleteACLsResponseResultMatchingACL{
		ResourceType: kmsg.ACLResourceType(a.Resource.Type), ResourceName: a.Resource.Name, ResourcePatternType: a.Pattern,
		Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: a.Permission,
	}
}

// FromDeleted is the inverse of [ACL.Deleted].
func FromDeleted(d kmsg.DeleteACLsResponseResultMatchingACL) ACL {
	return ACL{Resource{Type(d.ResourceType), d.ResourceName}, d.ResourcePatternType, d.Principal, d.Host, Operation(d.Operation), d.PermissionType}
}

// Described converts the result of [Set.Matching] for a DescribeAcls response.
func Described(acls []ACL) (resources []kmsg.DescribeACLsResponseResource) {
	for i, a := range acls {
		if i == 0 || a.Resource != acls[i-1].Resource || a.Pattern != acls[i-1].Pattern {
			resources = append(resources, kmsg.DescribeACLsResponseResource{
				ResourceType: kmsg.ACLResourceType(a.Resource.Type), ResourceName: a.Resource.Name, ResourcePatternType: a.Pattern,
			})
		}
		last := &resources[len(resources)-1]
		last.ACLs = append(last.ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: a.Principal, Host: a.Host, Operation: kmsg.ACLOperation(a.Operation), PermissionType: a.Permission,
		})
	}
	return resources
}

// FromDescribed is the inverse of [Described].
func FromDescribed(resources []kmsg.DescribeACLsResponseResource) (acls []ACL) {
	for _, r := range resources {
		for _, a := range r.ACLs {
			acls = append(acls, ACL{Resource{Type(r.ResourceType), r.ResourceName}, r.ResourcePatternType, a.Principal, a.Host, Operation(a.Operation), a.PermissionType})
		}
	}
	return acls
}

// Deletion returns the filter as an element of DeleteAcls.
func (f Filter) Deletion() kmsg.DeleteACLsRequestFilter {
	return kmsg.DeleteACLsRequestFilter{
		ResourceType: kmsg.ACLResourceType(f.Type), ResourceName: f.Name, ResourcePatternType: f.Pattern,
		Principal: f.Principal, Host: f.Host, Operation: kmsg.ACLOperation(f.Operation), PermissionType: f.Permission,
	}
}

// FromDeletion is the inverse of [Filter.Deletion].
func FromDeletion(d kmsg.DeleteACLsRequestFilter) Filter {
	return Filter{Type(d.ResourceType), d.ResourceName, d.ResourcePatternType, d.Principal, d.Host, Operation(d.Operation), d.PermissionType}
}

// Request returns the filter as a DescribeAcls request.
func (f Filter) Request() *kmsg.DescribeACLsRequest {
	return &kmsg.DescribeACLsRequest{
		ResourceType: kmsg.ACLResourceType(f.Type), ResourceName: f.Name, ResourcePatternType: f.Pattern,
		Principal: f.Principal, Host: f.Host, Operation: kmsg.ACLOperation(f.Operation), PermissionType: f.Permission,
	}
}

// FromRequest is the inverse of [Filter.Request].
func FromRequest(r *kmsg.DescribeACLsRequest) Filter {
	return Filter{Type(r.ResourceType), r.ResourceName, r.ResourcePatternType, r.Principal, r.Host, Operation(r.Operation), r.PermissionType}
}
